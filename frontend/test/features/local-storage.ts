/** The `localStorage` of tests without a browser. As in a browser, its entries are its properties. */
export const storage = {
  getItem: (name: string): string | undefined => Reflect.get(storage, name),
  setItem: (name: string, text: string): boolean => Reflect.set(storage, name, text),
  removeItem: (name: string): boolean => Reflect.deleteProperty(storage, name),
};

Object.defineProperty(globalThis, "localStorage", { value: storage });
