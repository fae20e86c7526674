env: { RATE: "1e-3", HF_TOKEN: hf_madeUp0123456789 }
log:
  - "learning rate: 1e-3"
  - 3.10 0644 007 1e-4 no
  - "it's \"50%\" & $HOME $(id)  two  spaces"
  - token *** has 19 characters
files: { metrics.json: '"lr": 1e-3' }
absent: [model.bin]
