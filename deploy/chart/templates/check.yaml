{{- $name := printf "%s-check" .Release.Name }}
{{- $isRunning := dig "status" "readyReplicas" 0 (lookup "apps/v1" "Deployment" .Release.Namespace .Release.Name) }}
# Before Helm changes anything, the new image checks the new settings, and that it can take over the runs. If it refuses, Helm prints why and stops.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
data: {{- include "dekuper.files" . | nindent 2 }}
{{- /* Without a running daemon, the first check sees no machines. So a second one follows beside the new daemon. */}}
{{- range $isAfter := ternary (list false true) (list false) (empty $isRunning) }}
{{- $isBeside := or $isRunning $isAfter }}
{{- $files := ternary $.Release.Name $name $isAfter }}
{{- with $ }}
---
# Not a Job, which would hide why the cluster refuses its pod. A failed pod stays, for `kubectl logs`.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}{{ if $isAfter }}-after{{ end }}
  annotations:
    helm.sh/hook: {{ ternary "post-install,post-upgrade" "pre-install,pre-upgrade" $isAfter }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed{{ if and $isRunning (not $isAfter) }},hook-succeeded{{ end }}
spec:
  restartPolicy: Never
  {{- with .Values.pullSecret }}
  imagePullSecrets: [{name: {{ . | quote }}}]
  {{- end }}
  hostNetwork: true
  dnsPolicy: Default
  enableServiceLinks: false
  {{- if $isBeside }}
  # Beside the daemon, it can compare the settings with the node's key, its journal and its machines.
  serviceAccountName: {{ .Release.Name }}
  tolerations: [{operator: Exists}]
  affinity:
    podAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {{- include "dekuper.labels" . | nindent 14 }}
  {{- else }}
  automountServiceAccountToken: false
  nodeSelector: {{- toYaml .Values.daemon.nodeSelector | nindent 4 }}
  tolerations: {{- toYaml .Values.daemon.tolerations | nindent 4 }}
  {{- end }}
  securityContext: {{- include "dekuper.podSecurity" . | nindent 4 }}
  containers:
    - name: check
      image: {{ .Values.image }}
      args: [node, start, --check]
      env: {{- include "dekuper.env" (list . $files) | nindent 8 }}
      # It must fit on a machine that is sold out.
      resources:
        requests: {cpu: "0", memory: "0"}
      securityContext: {{- include "dekuper.containerSecurity" . | nindent 8 }}
      volumeMounts:
        - {name: config, mountPath: /etc/dekuper-node, readOnly: true}
        - {name: tmp, mountPath: /tmp}
        {{- if $isBeside }}
        - {name: data, mountPath: /var/lib/dekuper}
        {{- end }}
        {{- if .Values.tlsSecret }}
        - {name: tls, mountPath: /etc/dekuper-tls, readOnly: true}
        {{- end }}
        {{- if .Values.pullSecret }}
        - {name: pull, mountPath: /etc/dekuper-pull, readOnly: true}
        {{- end }}
  volumes:
    {{- with .Values.pullSecret }}
    - name: pull
      secret: {secretName: {{ . | quote }}, optional: true}
    {{- end }}
    - name: config
      secret: {secretName: {{ $files }}}
    - name: tmp
      emptyDir: {sizeLimit: 256Mi}
    {{- if $isBeside }}
    - name: data
      persistentVolumeClaim: {claimName: {{ .Release.Name }}}
    {{- end }}
    {{- with .Values.tlsSecret }}
    # An install waits for a certificate that is being issued. An upgrade says at once that it is missing.
    - name: tls
      secret: {secretName: {{ . | quote }}, optional: {{ $.Release.IsUpgrade }}}
    {{- end }}
{{- end }}
{{- end }}
