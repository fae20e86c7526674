/** The base models that the form offers for each recipe, smallest first. Any other name from Hugging Face works too. */
export const SUGGESTED_MODELS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  chat: {
    "HuggingFaceTB/SmolLM2-135M-Instruct": "Fastest, for a first try",
    "Qwen/Qwen3-1.7B": "Small, many languages",
    "Qwen/Qwen3-4B-Instruct-2507": "Stronger, needs a large GPU",
  },
  "text-classifier": {
    "sentence-transformers/all-MiniLM-L6-v2": "Fastest, English",
    "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2": "About 50 languages",
    "answerdotai/ModernBERT-base": "Long texts, English",
  },
  "image-classifier": {
    "microsoft/resnet-18": "Fastest",
    "facebook/dinov2-small": "Small and accurate",
    "facebook/dinov2-base": "Stronger, needs a GPU",
  },
};
