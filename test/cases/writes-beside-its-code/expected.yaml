log: [sum 1125750, saved to out-char]
files: { gpt/out-char/ckpt.pt: "", gpt/data/train.bin: "000" }
absent: [gpt/train.py]
