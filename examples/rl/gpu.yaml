# yaml-language-server: $schema=../../packages/protocol/task.schema.json
# Written from the sources of TRL 1.21 and vLLM 0.36. It has never run on a GPU.
name: rl-gpu
budget: 40
roles:
  trainer:
    template: pytorch
    setup: |
      dekuper-install -r requirements.txt
      . dekuper-activate
    command: python3 -m dekuper.pool connect rollout --share out -- torchrun train.py
    env: { MODEL: Qwen/Qwen3-4B-Instruct-2507, STEPS: 200, LORA_RANK: 8, USE_HUB_KERNELS: 0 }
    inputs: [train.py, requirements.txt, from: hf://Qwen/Qwen3-4B-Instruct-2507]
    network: "*" # for the packages, and for the attention kernel that TRL downloads
    resources: { gpu: H100, duration: 2h }
  rollout:
    replicas: 1-4
    interruptible: true
    image: vllm/vllm-openai:v0.36.0
    # TRL wants a slot for each adapter that its rollouts may still name: max_staleness + 2.
    command: >-
      python3 -m dekuper.pool serve --
      vllm serve Qwen/Qwen3-4B-Instruct-2507 --host 127.0.0.1 --max-model-len 4096
      --enable-lora --max-lora-rank 8 --max-loras 6
    env:
      HF_HUB_OFFLINE: 1 # the model is among the inputs
      VLLM_ALLOW_RUNTIME_LORA_UPDATING: 1
      VLLM_SERVER_DEV_MODE: 1 # TRL reads /server_info
    inputs: [from: hf://Qwen/Qwen3-4B-Instruct-2507]
    # vLLM is built for CUDA 13, and the model's bfloat16 needs Ampere.
    resources: { gpu: 24GB+, capability: 8.0, cuda: "13.0", duration: 2h }
