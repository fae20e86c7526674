import type { RunNews } from "@dekuper/client/internal";

/** Shows a notification of the system, if the user has allowed them. */
export function showNotification({ name, words }: RunNews): void {
  try {
    if (Notification.permission === "granted") new Notification(name, { body: words });
  } catch {
    // Phones show notifications only for installed apps.
  }
}
