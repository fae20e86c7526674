outcome: TimeLimit
exitCode: 0
log: [before the end]
files: { last.pt: saved }
