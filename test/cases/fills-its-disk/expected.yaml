outcome: NonZeroExit
files: { metrics.txt: "0.93" }
