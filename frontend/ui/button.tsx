import Link from "next/link";
import type { ComponentProps } from "react";
import styles from "./button.module.css";

type ButtonProps = ComponentProps<"button"> & {
  variant?: "primary" | "secondary" | "ghost" | "danger";
  size?: "small" | "medium" | "large";
  /** Shows a busy indicator, and keeps the label for screen readers. */
  busy?: boolean;
};

export function Button({ variant = "secondary", size = "medium", busy = false, ...props }: ButtonProps) {
  return (
    <button
      type="button"
      {...props}
      disabled={props.disabled || busy}
      aria-busy={busy || undefined}
      className={`${styles.button} ${props.className ?? ""}`}
      data-variant={variant}
      data-size={size}
    >
      {busy && <span className={styles.spinner} aria-hidden="true" />}
      {props.children}
    </button>
  );
}

/** A link that looks like a button. */
export function LinkButton({
  variant = "secondary",
  size = "medium",
  ...link
}: ComponentProps<typeof Link> & Pick<ButtonProps, "variant" | "size">) {
  return <Link {...link} className={styles.button} data-variant={variant} data-size={size} />;
}
