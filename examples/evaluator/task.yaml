# yaml-language-server: $schema=../../packages/protocol/task.schema.json
name: evaluator
template: pytorch
env:
  OMP_NUM_THREADS: 1
budget: 5
roles:
  trainer:
    command: python3 train.py
    inputs: [train.py, model.py]
    resources: { gpu: 1, cpu: 1, memory: 2Gi, storage: 1Gi, duration: 15m }
  evaluator: # needs no GPU
    command: python3 evaluate.py
    inputs: [evaluate.py, model.py]
    resources: { cpu: 1, memory: 1Gi, storage: 1Gi, duration: 15m }
