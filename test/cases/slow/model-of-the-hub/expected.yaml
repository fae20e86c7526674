env: { HF_TOKEN: hf_secret }
log: [huggingface.co/org/base-7b/resolve/main/config.json, pushed c0ffee]
