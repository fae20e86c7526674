"""Makes the rollout servers of a run with roles look like one vLLM server that shares a folder with the trainer.

    python -m dekuper.pool connect rollout --share out -- torchrun train.py
    python -m dekuper.pool serve -- vllm serve Qwen/Qwen3-4B --enable-lora

The pool is a program, and offers nothing to import. See docs/guides/reinforcement-learning.md.
"""
