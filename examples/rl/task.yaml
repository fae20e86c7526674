# yaml-language-server: $schema=../../packages/protocol/task.schema.json
# On CPUs, with a tiny model and a stand-in for vLLM. gpu.yaml has the real ones.
name: rl
template: pytorch
env:
  OMP_NUM_THREADS: 1
  HF_HUB_OFFLINE: 1 # the model is made on the spot
budget: 10
roles:
  trainer:
    setup: |
      dekuper-install -r requirements.txt
      . dekuper-activate
    command: python3 -m dekuper.pool connect rollout --share out -- python3 cpu_train.py
    inputs: [train.py, cpu_train.py, cpu_model.py, requirements.txt]
    network: "*" # for the packages
    resources: { cpu: 1, memory: 2Gi, storage: 3Gi, duration: 30m }
  rollout:
    replicas: 1-2
    command: python3 -m dekuper.pool serve -- python3 cpu_server.py
    inputs: [cpu_server.py, cpu_model.py]
    resources: { cpu: 1, memory: 512Mi, storage: 1Gi, duration: 30m }
