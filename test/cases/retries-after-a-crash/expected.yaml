log:
  - start 0
  - start 1
  - "dekuper: The command failed, and starts again with its saved files: retry 2 of 2."
  - start 2
files: { saves/0.txt: saved, saves/2.txt: saved }
