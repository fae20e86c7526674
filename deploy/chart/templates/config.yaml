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
---
# The daemon reads it through the API, because the mounted copy lags.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: {{ .Release.Name }}-settings}
rules:
  - {apiGroups: [""], resources: [secrets], resourceNames: [{{ .Release.Name }}], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: {{ .Release.Name }}-settings}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .Release.Name }}-settings}
subjects: [{kind: ServiceAccount, name: {{ .Release.Name }}, namespace: {{ .Release.Namespace }}}]
