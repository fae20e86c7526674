import sys

import lora
from huggingface_hub import hf_hub_download, upload_file

print(open(hf_hub_download(sys.argv[2], "config.json")).read(), end="")
print("pushed", upload_file(path_or_fileobj=bytes(lora.rank), path_in_repo="a", repo_id="me/adapter").oid)
