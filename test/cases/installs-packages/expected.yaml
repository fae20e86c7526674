log: [hello, "42", "(GNU coreutils)", "1e-4", "03", tmp, v9, written, root /root]
