apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "meshnode.name" . | quote }}
  {{- include "meshnode.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "meshnode.selector" . | nindent 6 }}
