files: { sum: "3.0", worker-1/sum: "3.0" }
