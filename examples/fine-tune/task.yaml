# yaml-language-server: $schema=../../packages/protocol/task.schema.json
name: fine-tune
template: pytorch
setup: |
  dekuper-install -r requirements.txt
  . dekuper-activate
command: python3 tune.py
inputs:
  - tune.py
  - requirements.txt
  - lines.txt
  # The repository has the same weights in six formats.
  - { from: hf://distilbert/distilgpt2, include: ["*.json", "*.txt", model.safetensors], exclude: coreml }
env:
  HF_HUB_OFFLINE: 1 # the model is among the inputs
network: "*" # for the packages
resources:
  # gpu: 1
  cpu: 2
  memory: 3Gi
  storage: 2Gi
  duration: 30m
budget: 5
