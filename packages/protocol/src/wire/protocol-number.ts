/**
 * The protocol number. Channel names, the pod agent's state, the mesh relay's greeting and a controller's brief carry it,
 * and only programs with equal numbers work together. Readers ignore unknown fields, so adding a field keeps the number.
 * Removing a field or changing its meaning raises it.
 */
export const PROTOCOL = 4;
