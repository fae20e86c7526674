outcome: NonZeroExit
exitCode: 1
log: ["RuntimeError: the one line that matters"]
