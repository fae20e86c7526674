# The market's network file: --set-file network=network.json
network: ""
# The address that receives the pay. Keep its key away from the cluster.
owner: ""
# Tokens per hour, such as { gpuHour: "2.00", vCpuHour: "0.05", gpus: { H100: "2.50" } }.
# Prices set in the app hold until you change this value.
rates: {}

# Your name, as consumers see it. Default: the release's name.
provider: ""
# The public name or address of the daemon's machine, if a router forwards its ports. Default: the machine's own IPv4 address, and
# relays at other nodes if that is private.
address: ""
# A TLS secret in the release's namespace with a certificate for `address`. With it, port 4002 also speaks wss.
tlsSecret: ""
# Hosts of your own network that tasks may reach, such as a package mirror: [mirror.example.net, "git.example.net:8443"].
privateHosts: []
# The proxy through which daemon and tasks reach the Internet: http://HOST:PORT, or http://USER:PASSWORD@HOST:PORT.
proxy: ""
# Hosts that the daemon reaches without it, such as your own RPC: [rpc.example.net, .campus.example].
noProxy: []
# Your own authority, if it signs for those hosts or for the proxy: --set-file privateCa=ca.pem
privateCa: ""
# Lets your own pods preempt runs, which then have `maxNotice` to save. The node serves only tasks that accept that.
ownerFirst: false
maxNotice: 2m
# Further settings of node.yaml, such as { maxDuration: 72h, nodeSelector: { pool: rented } }.
# To dial other nodes in your own LAN or VPN, allow their range: { privatePeers: [10.8.0.0/24] }.
settings: {}

# The volume with the node's key, its journal, and the tasks' sealed inputs and results. It outlasts `helm uninstall`.
storage:
  # Each order reserves two or three times the `storage` of its workers, which is usually 100Gi for each GPU.
  # Default: 2Ti, or the size of the volume that is there. A volume of k3s is a folder, and has its whole disk whatever this says.
  size: ""
  # Default: the cluster's.
  className: ""

# Where the daemon's own pod runs, and what it gets.
daemon:
  nodeSelector: {}
  tolerations:
    - {key: nvidia.com/gpu, operator: Exists}
  resources:
    requests: {cpu: 100m, memory: 512Mi}

monitoring:
  # Opens /metrics and /status on port 9464 of the machine, and adds a dashboard for Grafana. With the Prometheus Operator, it
  # also adds a PodMonitor and alerts.
  enabled: false
  # Labels by which your Prometheus selects those two, such as { release: kube-prometheus-stack }.
  labels: {}
  # The namespace of NVIDIA's DCGM exporter, such as gpu-operator. With it, /metrics has the load of each sold GPU.
  dcgmNamespace: ""

# The images of daemon and pod agent, by digest. The chart of `npm run images` names both.
image: ""
agentImage: ""
# If they are private: a secret of the type kubernetes.io/dockerconfigjson in the release's namespace, with a login that may only read.
pullSecret: ""
