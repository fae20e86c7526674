{{- define "dekuper.labels" -}}
app.kubernetes.io/name: dekuper
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* What pays for gas, such as "ETH on Base Sepolia". */}}
{{- define "dekuper.coin" -}}
{{- with (fromJson .Values.network).chain }}{{ .coin }} on {{ .name }}{{ else }}the chain's coin{{ end }}
{{- end }}

{{/* The daemon's node.yaml. */}}
{{- define "dekuper.config" -}}
{{- $config := dict "network" "network.json" "owner" .Values.owner "rates" .Values.rates "agentImage" .Values.agentImage }}
{{- $_ := set $config "provider" (.Values.provider | default .Release.Name | trunc 40) }}
{{- $_ = set $config "httpHost" (ternary "0.0.0.0" "127.0.0.1" .Values.monitoring.enabled) }}
{{- $_ = set $config "settingsSecret" (printf "%s/%s" .Release.Namespace .Release.Name) }}
{{- with .Values.address }}
{{- if regexMatch "^[^:]*:[^:]*$" . }}
{{- fail (printf "address: got %s, expected a name or an IP address without a port. For other ports, use settings.announce." .) }}
{{- end }}
{{- $kind := ternary "ip4" (ternary "ip6" "dns4" (contains ":" .)) (regexMatch "^[0-9.]+$" .) }}
{{- $_ = set $config "announce" (list (printf "/%s/%s/tcp/4001" $kind .) (printf "/%s/%s/tcp/4002/ws" $kind .)) }}
{{- end }}
{{- if regexMatch "^0x0+$" .Values.owner }}
{{- fail "owner: nobody has the key of the zero address" }}
{{- end }}
{{- if .Values.tlsSecret }}
{{- if not (or .Values.address .Values.settings.announce) }}
{{- fail "tlsSecret: name the certificate's host too, with --set address=HOST" }}
{{- end }}
{{- $_ = set $config "tls" (dict "certFile" "/etc/dekuper-tls/tls.crt" "keyFile" "/etc/dekuper-tls/tls.key") }}
{{- end }}
{{- if .Values.pullSecret }}
{{- $_ = set $config "pullSecretFile" "/etc/dekuper-pull/.dockerconfigjson" }}
{{- end }}
{{- if or .Values.ownerFirst .Values.settings.ownerFirst }}
{{- $_ = set $config "ownerFirst" true }}
{{- $_ = set $config "maxNotice" (.Values.maxNotice | default "2m") }}
{{- $_ = set $config "guestPriorityClass" (printf "%s-guest" .Release.Name) }}
{{- end }}
{{- $internet := dict }}
{{- with .Values.privateHosts }}
{{- $_ = set $internet "privateHosts" . }}
{{- end }}
{{- with .Values.privateCa }}
{{- if or (contains "PRIVATE KEY" .) (not (contains "BEGIN CERTIFICATE" .)) }}
{{- fail "privateCa: expected certificates without a key. Give them with --set-file privateCa=ca.pem" }}
{{- end }}
{{- $_ = set $internet "privateCa" . }}
{{- end }}
{{- with .Values.proxy }}
{{- $_ = set $internet "proxy" . }}
{{- end }}
{{- if $internet }}
{{- $_ = set $config "internet" $internet }}
{{- end }}
{{- $volume := dict "stateDir" "/var/lib/dekuper/state" "keystore" "/var/lib/dekuper/keystore.json" "passwordFile" "/var/lib/dekuper/password" }}
{{- mergeOverwrite (deepCopy $config) .Values.settings $volume | toPrettyJson }}
{{- end }}

{{/* The data of the secret with the daemon's files. */}}
{{- define "dekuper.files" -}}
{{- if not (fromJson .Values.network).deployment }}
{{- fail "network: expected the content of a network file. Give it with --set-file network=network.json" }}
{{- end -}}
node.yaml: {{ include "dekuper.config" . | b64enc }}
network.json: {{ .Values.network | b64enc }}
{{- with .Values.privateCa }}
authorities.pem: {{ b64enc . }}
{{- end }}
{{- with .Values.proxy }}
proxy: {{ b64enc . }}
{{- end }}
{{- end }}

{{/* The variables of the daemon and of its check. It takes a list: the context, and the name of the secret. */}}
{{- define "dekuper.env" -}}
{{- $values := (first .).Values }}
{{- $secret := last . -}}
- {name: HOME, value: /tmp}
{{- if $values.privateCa }}
- {name: NODE_EXTRA_CA_CERTS, value: /etc/dekuper-node/authorities.pem}
{{- end }}
{{- if $values.proxy }}
{{- range list "HTTPS_PROXY" "HTTP_PROXY" }}
- name: {{ . }}
  valueFrom: {secretKeyRef: {name: {{ $secret }}, key: proxy}}
{{- end }}
- {name: NO_PROXY, value: {{ join "," $values.noProxy | quote }}}
{{- end }}
{{- end }}

{{- define "dekuper.podSecurity" -}}
runAsNonRoot: true
runAsUser: 1000
runAsGroup: 1000
fsGroup: 1000
fsGroupChangePolicy: OnRootMismatch
seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "dekuper.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}

{{/* A size as task files write it, as a quantity of Kubernetes. 100G and 2T stay powers of ten, because a claim may have that size. */}}
{{- define "dekuper.quantity" -}}
{{- $size := `^(?i)(\d+(?:\.\d+)?) ?([gt])i?b?$` }}
{{- if regexMatch `^\d+[GT]$` . }}
{{- . }}
{{- else if regexMatch $size . }}
{{- regexReplaceAll $size . "${1}${2}" | upper }}i
{{- else }}
{{- fail (printf "storage.size: got %s, expected a size such as 500Gi or 2Ti" .) }}
{{- end }}
{{- end }}
