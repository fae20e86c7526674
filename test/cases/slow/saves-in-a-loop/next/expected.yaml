log: [it loads]
