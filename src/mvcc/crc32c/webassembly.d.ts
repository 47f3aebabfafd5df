/**
 * Declares the parts of the WebAssembly API that this directory uses. Node's typings lack them, and TypeScript's DOM
 * library would also declare browser globals.
 */
declare namespace WebAssembly {
  // eslint-disable-next-line typescript/no-extraneous-class -- this declares a built-in class
  class Module {
    constructor(bytes: Uint8Array<ArrayBuffer>);
  }
  interface Memory {
    readonly buffer: ArrayBuffer;
    /** Grows the memory by `pages` pages of 64 KiB, and replaces `buffer`. */
    grow(pages: number): number;
  }
  class Instance {
    constructor(module: Module);
    readonly exports: Readonly<Record<string, unknown>>;
  }
}
