head -c 300M /dev/urandom > model.safetensors
truncate -s 200G sparse && echo end >> sparse
md5sum model.safetensors > sum
