apiVersion: v1
kind: Service
metadata:
  name: {{ include "meshnode.name" . | printf "%s-peers" | quote }}
  {{- include "meshnode.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  # A pod is ready only after its first sync, so pods must find each other before that.
  publishNotReadyAddresses: true
  selector:
    {{- include "meshnode.selector" . | nindent 4 }}
  ports:
    - {name: mesh, port: 7001, targetPort: mesh}
    - {name: metrics, port: 9701, targetPort: metrics}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "meshnode.name" . | quote }}
  {{- include "meshnode.metadata" . | nindent 2 }}
  annotations: {{ include "meshnode.strings" .Values.service.annotations }}
spec:
  type: {{ quote .Values.service.type }}
  sessionAffinity: {{ quote .Values.service.sessionAffinity }}
  selector:
    {{- include "meshnode.selector" . | nindent 4 }}
  ports:
    - {name: mesh, port: 7001, targetPort: mesh}
    {{- if .Values.http.enabled }}
    - {name: {{ ternary "http" "https" .Values.http.plaintext }}, port: 8701, targetPort: api}
    {{- end }}
