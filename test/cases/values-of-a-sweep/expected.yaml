log: [3.10 0644 007 1e-4 no, "it's \"50%\" & $HOME $(id)  two  spaces"]
