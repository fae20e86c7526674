outcome: Diverged
exitCode: 0
files: { model.txt: weights }
