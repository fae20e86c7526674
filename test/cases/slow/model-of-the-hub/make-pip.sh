cp -rL "$(python3 -c 'import pip; print(pip.__path__[0])')" pip # the local PyTorch image has none
