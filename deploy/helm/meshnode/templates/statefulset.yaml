apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "meshnode.name" . }}
  {{- include "meshnode.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "meshnode.name" . }}-peers
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: 10
  selector:
    matchLabels:
      {{- include "meshnode.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "meshnode.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        checksum/config: {{ include "meshnode.conf" . | sha256sum | quote }}
        {{- $scrape := dict "prometheus.io/scrape" "true" "prometheus.io/port" "9701" }}
        {{- mergeOverwrite $scrape .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # preStop takes up to 20 seconds for each space.
      terminationGracePeriodSeconds: {{ len .Values.spaces | mul 20 | add 30 }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # The default policy opens the device key to the group at each start, and the node refuses
        # such a key.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: meshnode
          image: "{{ required "set image.repository to where you pushed the result of 'make image'" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [run, --config, /etc/meshnode/meshnode.conf]
          terminationMessagePolicy: FallbackToLogsOnError
          ports:
            - {name: mesh, containerPort: 7001}
            - {name: metrics, containerPort: 9701}
            {{- if .Values.http.enabled }}
            - {name: api, containerPort: 8701}
            {{- end }}
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: {{ div .Values.startupSeconds 2 }}
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          {{- if .Values.spaces }}
          lifecycle:
            preStop:
              exec:
                command: [meshnode, wait, {{ range .Values.spaces }}{{ quote .name }}, {{ end }}{{ if eq (.Values.stopWaitsFor | default "peer") "relay" }}--relay{{ else }}--peers, "1"{{ end }}, --timeout, "20"]
          {{- end }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/meshnode, readOnly: true}
            - {name: secrets, mountPath: /run/meshnode, readOnly: true}
            {{- if .Values.connectorSecrets }}
            - {name: connectors, mountPath: /run/connectors, readOnly: true}
            {{- end }}
      volumes:
        {{- with .Values.connectorSecrets }}
        - name: connectors
          projected:
            defaultMode: 288 # 0440
            sources:
              {{- range . }}
              - secret: {name: {{ quote . }}}
              {{- end }}
        {{- end }}
        - name: config
          configMap:
            name: {{ include "meshnode.name" . }}
        - name: secrets
          projected:
            defaultMode: 288 # 0440
            sources:
              {{- range .Values.spaces }}
              - secret:
                  name: {{ quote .ticketSecret }}
                  items: [{key: ticket, path: {{ .name }}.ticket}]
              {{- if .relayTicketSecret }}
              - secret:
                  name: {{ quote .relayTicketSecret }}
                  items: [{key: ticket, path: {{ .name }}.mailbox}]
              {{- end }}
              {{- end }}
              {{- with .Values.encryption }}
              {{- range $path, $name := dict "secret" .existingSecret "previous-secret" .previousSecret }}
              {{- if $name }}
              - secret:
                  name: {{ quote $name }}
                  items: [{key: secret, path: {{ $path }}}]
              {{- end }}
              {{- end }}
              {{- end }}
              {{- if .Values.http.enabled }}
              - secret:
                  name: {{ required "set http.tokenSecret, so that all pods accept the same token" .Values.http.tokenSecret | quote }}
                  items: [{key: token, path: token}]
              {{- with .Values.http.tlsSecret }}
              - secret:
                  name: {{ quote . }}
                  items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
              {{- end }}
              {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      {{- range $key := list "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- if not .Values.affinity }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "meshnode.selector" . | nindent 20 }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.storage.size }}
