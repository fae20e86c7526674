outcome: TimeLimit
exitCode: 0
files: { last.pt: saved }
