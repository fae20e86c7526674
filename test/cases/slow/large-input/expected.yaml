log: ["model.safetensors: OK", end]
