outcome: TimeLimit
exitCode: 143
log: [saved once, saving without a pause]
