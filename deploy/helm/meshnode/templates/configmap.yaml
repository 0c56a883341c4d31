apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "meshnode.name" . | quote }}
  {{- include "meshnode.metadata" . | nindent 2 }}
data:
  meshnode.conf: |
    {{- include "meshnode.conf" . | nindent 4 }}
