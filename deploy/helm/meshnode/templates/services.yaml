apiVersion: v1
kind: Service
metadata:
  name: {{ include "meshnode.name" . }}-peers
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
  name: {{ include "meshnode.name" . }}
  {{- include "meshnode.metadata" . | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  sessionAffinity: {{ .Values.service.sessionAffinity }}
  selector:
    {{- include "meshnode.selector" . | nindent 4 }}
  ports:
    - {name: mesh, port: 7001, targetPort: mesh}
    {{- if .Values.http.enabled }}
    - {name: {{ ternary "http" "https" .Values.http.plaintext }}, port: 8701, targetPort: api}
    {{- end }}
