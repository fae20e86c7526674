# The priority of runs under `ownerFirst`. It also exists without that setting, because runs that began with it may need new pods.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: {{ .Release.Name }}-guest
  labels: {{- include "dekuper.labels" . | nindent 4 }}
# Below ordinary pods, which have 0. Below -10, Cluster Autoscaler would remove the machines of running guests.
value: -10
preemptionPolicy: Never
description: Dekuper runs that any ordinary pod may preempt.
