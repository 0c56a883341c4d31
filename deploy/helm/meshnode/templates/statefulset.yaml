{{- $stop := .Values.stopSeconds | default 60 | int -}}
{{- $account := .Values.serviceAccount | default dict -}}
{{- $credentials := (.Values.coldTier | default dict).existingSecret -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "meshnode.name" . | quote }}
  {{- include "meshnode.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "meshnode.name" . | printf "%s-peers" | quote }}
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
        {{- merge (include "meshnode.selector" . | fromYaml) (include "meshnode.strings" .Values.podLabels | fromJson) | toYaml | nindent 8 }}
      annotations:
        checksum/config: {{ include "meshnode.conf" . | sha256sum | quote }}
        {{- $scrape := dict "prometheus.io/scrape" "true" "prometheus.io/port" "9701" }}
        {{- mergeOverwrite $scrape (include "meshnode.strings" .Values.podAnnotations | fromJson) | toYaml | nindent 8 }}
    spec:
      {{- if or $account.create $account.name }}
      serviceAccountName: {{ $account.name | default (include "meshnode.name" .) | quote }}
      {{- end }}
      automountServiceAccountToken: {{ $account.automount | default false }}
      enableServiceLinks: false
      # preStop waits for one space after the other.
      terminationGracePeriodSeconds: {{ len .Values.spaces | mul $stop | add 30 }}
      securityContext: {{ include "meshnode.security" (list "pod" .Values.podSecurityContext) }}
      containers:
        - name: meshnode
          image: {{ printf "%s:%s" (required "set image.repository to where you pushed the result of 'make image'" .Values.image.repository) (.Values.image.tag | default .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ quote .Values.image.pullPolicy }}
          {{- if or $credentials .Values.extraEnv }}
          env:
            {{- if $credentials }}
            - {name: AWS_SHARED_CREDENTIALS_FILE, value: /run/meshnode/s3.credentials}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ merge (include "meshnode.strings" (pick . "name" "value") | fromJson) (omit . "name" "value") | toJson }}
            {{- end }}
          {{- end }}
          {{- with .Values.extraEnvFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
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
                command: [meshnode, wait, {{ range .Values.spaces }}{{ quote .name }}, {{ end }}{{ if eq (.Values.stopWaitsFor | default "peer") "relay" }}--relay{{ else }}--peers, "1", --content{{ end }}, --timeout, {{ quote $stop }}]
          {{- end }}
          securityContext: {{ include "meshnode.security" (list "container" .Values.securityContext) }}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/meshnode, readOnly: true}
            - {name: secrets, mountPath: /run/meshnode, readOnly: true}
            {{- if .Values.connectorSecrets }}
            - {name: connectors, mountPath: /run/connectors, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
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
            name: {{ include "meshnode.name" . | quote }}
        - name: secrets
          projected:
            defaultMode: 288 # 0440
            sources:
              {{- range .Values.spaces }}
              - secret:
                  name: {{ quote .ticketSecret }}
                  items: [{key: ticket, path: {{ printf "%s.ticket" .name | quote }}}]
              {{- if .relayTicketSecret }}
              - secret:
                  name: {{ quote .relayTicketSecret }}
                  items: [{key: ticket, path: {{ printf "%s.mailbox" .name | quote }}}]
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
              {{- with $credentials }}
              - secret:
                  name: {{ quote . }}
                  items: [{key: credentials, path: s3.credentials}]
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
      {{- with .Values.nodeSelector }}
      nodeSelector: {{ include "meshnode.strings" . }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- $own := dict "matchLabels" (include "meshnode.selector" $ | fromYaml) }}
        {{- range . }}
        - {{ set (deepCopy .) "labelSelector" (.labelSelector | default $own) | toJson }}
        {{- end }}
      {{- end }}
      {{- range $key := list "tolerations" "affinity" "priorityClassName" }}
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
