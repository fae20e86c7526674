/** Turns one machine into a cluster. A test compares it with docs/providers/one-box.md. */
export const SINGLE_MACHINE_SETUP: string = String.raw`apt-get install -y nvidia-container-toolkit
curl -sfL https://get.k3s.io | INSTALL_K3S_CHANNEL=v1.35 sh -s - --disable traefik,servicelb
helm install nvidia nvidia-device-plugin --repo https://nvidia.github.io/k8s-device-plugin --version 0.17.4 -n kube-system --wait --set runtimeClassName=nvidia,gfd.enabled=true
kubectl wait node --all --timeout=10m --for=jsonpath='{.status.allocatable.nvidia\.com/gpu}'
kubectl wait node --all --timeout=10m --for=jsonpath='{.metadata.labels.nvidia\.com/gpu\.product}'`;
