/** A predefined environment: defaults that a task file need not repeat. */
export interface Template {
  readonly description: string;
  /** An image name that the network file resolves. If undefined, the task file must name an image. */
  readonly image?: string;
  readonly command?: readonly string[];
  readonly env: Readonly<Record<string, string>>;
}

export const templateNames = ["container", "batch", "pytorch"] as const;
export type TemplateName = (typeof templateNames)[number];

export const templates: Readonly<Record<TemplateName, Template>> = {
  container: { description: "Any image with any command.", env: {} },
  batch: { description: "A shell script in a small image.", image: "busybox", env: {} },
  pytorch: {
    description: "PyTorch; runs /input/train.py.",
    image: "torch",
    command: ["python3", "/input/train.py"],
    env: {},
  },
};
