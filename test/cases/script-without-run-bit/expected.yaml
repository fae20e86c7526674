log: [ran with --epochs 3, '{"layers": 2}']
