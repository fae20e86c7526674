# A secret, because the addresses of RPCs often hold keys.
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "dekuper.labels" . | nindent 4 }}
data:
  node.yaml: {{ include "dekuper.config" . | b64enc }}
  {{- if not (fromJson .Values.network).deployment }}
  {{- fail "network: expected the content of a network file. Give it with --set-file network=network.json" }}
  {{- end }}
  network.json: {{ .Values.network | b64enc }}
