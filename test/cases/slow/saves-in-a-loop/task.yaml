name: saves-in-a-loop
template: pytorch
command: python3 train.py
inputs: [train.py]
resources: { cpu: 1, memory: 1Gi, storage: 256Mi, duration: 3m }
