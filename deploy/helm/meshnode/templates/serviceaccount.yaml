{{- $account := .Values.serviceAccount | default dict -}}
{{- if $account.create -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $account.name | default (include "meshnode.name" .) | quote }}
  {{- include "meshnode.metadata" . | nindent 2 }}
  annotations: {{ include "meshnode.strings" $account.annotations }}
{{- end }}
