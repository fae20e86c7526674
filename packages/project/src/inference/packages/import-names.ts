/** Maps Python import names to the packages that provide them. */
import { normalizePackageName } from "./versions.ts";

/** `sys.stdlib_module_names` of Python 3.11 to 3.15. */
const STDLIB_MODULES: ReadonlySet<string> = new Set(
  `abc aifc annotationlib antigravity argparse array ast asynchat asyncio asyncore atexit audioop base64 bdb
binascii bisect builtins bz2 cProfile calendar cgi cgitb chunk cmath cmd code codecs codeop collections
colorsys compileall compression concurrent configparser contextlib contextvars copy copyreg crypt csv ctypes
curses dataclasses datetime dbm decimal difflib dis distutils doctest email encodings ensurepip enum errno
faulthandler fcntl filecmp fileinput fnmatch fractions ftplib functools gc genericpath getopt getpass
gettext glob graphlib grp gzip hashlib heapq hmac html http idlelib imaplib imghdr imp importlib inspect io
ipaddress itertools json keyword lib2to3 linecache locale logging lzma mailbox mailcap marshal math
mimetypes mmap modulefinder msilib msvcrt multiprocessing netrc nis nntplib nt ntpath nturl2path numbers
opcode operator optparse os ossaudiodev pathlib pdb pickle pickletools pipes pkgutil platform plistlib
poplib posix posixpath pprint profile profiling pstats pty pwd py_compile pyclbr pydoc pydoc_data pyexpat
queue quopri random re readline reprlib resource rlcompleter runpy sched secrets select selectors shelve shlex shutil
signal site smtpd smtplib sndhdr socket socketserver spwd sqlite3 sre_compile sre_constants sre_parse ssl
stat statistics string stringprep struct subprocess sunau symtable sys sysconfig syslog tabnanny tarfile
telnetlib tempfile termios textwrap this threading time timeit tkinter token tokenize tomllib trace
traceback tracemalloc tty turtle turtledemo types typing unicodedata unittest urllib uu uuid venv warnings
wave weakref webbrowser winreg winsound wsgiref xdrlib xml xmlrpc zipapp zipfile zipimport zlib zoneinfo`.split(
    /\s/,
  ),
);

/** Well-known packages whose import name is the same as their package name. */
const SAME_NAME_PACKAGES =
  `accelerate aiohttp albumentations boto3 click datasets diffusers easydict einops evaluate fire ftfy
gymnasium h5py huggingface_hub imageio jax jinja2 joblib kornia librosa lightning lmdb loguru matplotlib
mlflow natsort networkx nltk numba omegaconf onnx optuna pandas peft plotly psutil pyarrow pycocotools
pydantic pytorch_lightning regex requests rich safetensors scipy seaborn sentence_transformers sentencepiece
six soundfile sympy tabulate tensorboard tensorboardX termcolor tiktoken timm tokenizers torchaudio torchinfo
torchmetrics tqdm transformers trl typer tyro unidecode wandb webdataset xgboost yacs`.split(/\s/);

const DISTRIBUTIONS: ReadonlyMap<string, string> = new Map([
  ...SAME_NAME_PACKAGES.map((name) => [name, normalizePackageName(name)] as const),
  ...Object.entries({
    PIL: "pillow",
    absl: "absl-py",
    bs4: "beautifulsoup4",
    cv2: "opencv-python-headless",
    dotenv: "python-dotenv",
    hydra: "hydra-core",
    skimage: "scikit-image",
    sklearn: "scikit-learn",
    yaml: "pyyaml",
  }),
]);

export const isStdlibModule = (module: string): boolean =>
  module.startsWith("_") || STDLIB_MODULES.has(module);

/** Tells whether a word is the name of a well-known package, or of its module. */
export const isWellKnownPackage = (name: string): boolean =>
  /^(torch(vision)?|numpy)$/.test(name) || [...DISTRIBUTIONS].flat().includes(name);

/** Returns the package that provides a module, or undefined if the module is not a well-known one. */
export const distributionOf = (module: string): string | undefined => DISTRIBUTIONS.get(module);

/** Packages that we advise after a failure, but never install unasked: images have them, or they are large or have rivals. */
const ADVISED_PACKAGES: ReadonlyMap<string, string> = new Map(
  Object.entries({
    Bio: "biopython",
    Crypto: "pycryptodome",
    dateutil: "python-dateutil",
    numpy: "numpy",
    // Later releases of setuptools lack this module.
    pkg_resources: "setuptools<81",
    torch: "torch",
    torchvision: "torchvision",
  }),
);

/** Returns the requirement to advise for a missing module. It never guesses, because anybody can register a module's name. */
export const packageProviding = (module: string): string | undefined =>
  DISTRIBUTIONS.get(module) ?? ADVISED_PACKAGES.get(module);
