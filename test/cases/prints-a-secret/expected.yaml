env: { HF_TOKEN: hf_madeUp0123456789 }
log: ["token *** has 19 characters"]
