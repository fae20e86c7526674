{{- $config := include "dekuper.config" . | fromYaml }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "dekuper.labels" . | nindent 4 }}
spec:
  replicas: 1
  # Only one daemon may use the key. The pods of leases go on without it.
  strategy: {type: Recreate}
  selector:
    matchLabels: {{- include "dekuper.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "dekuper.labels" . | nindent 8 }}
      annotations:
        # The daemon follows these settings by itself. A change of any other restarts it.
        dekuper.io/settings: {{ list .Values.network .Values.noProxy (omit $config "provider" "region" "rates" "remoteControl" "consumers" "nodeSelector" "tolerations" "maxDuration" "releaseIdleAfter") | toJson | sha256sum }}
    spec:
      serviceAccountName: {{ .Release.Name }}
      {{- with .Values.pullSecret }}
      imagePullSecrets: [{name: {{ . | quote }}}]
      {{- end }}
      # Consumers and other nodes connect to the machine, whatever the cluster's network plugin is.
      hostNetwork: true
      dnsPolicy: Default
      enableServiceLinks: false
      nodeSelector: {{- toYaml .Values.daemon.nodeSelector | nindent 8 }}
      tolerations: {{- toYaml .Values.daemon.tolerations | nindent 8 }}
      securityContext: {{- include "dekuper.podSecurity" . | nindent 8 }}
      containers:
        - name: daemon
          image: {{ .Values.image }}
          args: [node, start, --create-key]
          env:
            {{- include "dekuper.env" (list . .Release.Name) | nindent 12 }}
            {{- if not (or $config.announce $config.listen) }}
            - name: HOST_IP
              valueFrom: {fieldRef: {fieldPath: status.hostIP}}
            - name: DEKUPER_ORACLE_ANNOUNCE
              value: "[/ip4/$(HOST_IP)/tcp/4001, /ip4/$(HOST_IP)/tcp/4002/ws]"
            {{- end }}
          ports:
            - {name: http, containerPort: {{ $config.httpPort | default 9464 }}}
          # Not /readyz: a node that waits for gas or is drained must not hold up Helm.
          readinessProbe:
            httpGet: {host: 127.0.0.1, port: http, path: /healthz}
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{- toYaml .Values.daemon.resources | nindent 12 }}
          securityContext: {{- include "dekuper.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /etc/dekuper-node, readOnly: true}
            - {name: data, mountPath: /var/lib/dekuper}
            - {name: tmp, mountPath: /tmp}
            {{- if .Values.tlsSecret }}
            - {name: tls, mountPath: /etc/dekuper-tls, readOnly: true}
            {{- end }}
            {{- if .Values.pullSecret }}
            - {name: pull, mountPath: /etc/dekuper-pull, readOnly: true}
            {{- end }}
      volumes:
        {{- with .Values.pullSecret }}
        - name: pull
          secret: {secretName: {{ . | quote }}}
        {{- end }}
        {{- with .Values.tlsSecret }}
        - name: tls
          secret: {secretName: {{ . | quote }}}
        {{- end }}
        - name: config
          secret: {secretName: {{ .Release.Name }}}
        - name: data
          persistentVolumeClaim: {claimName: {{ .Release.Name }}}
        - name: tmp
          emptyDir: {sizeLimit: 256Mi}
