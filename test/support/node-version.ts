import { onTestFinished } from 'vitest';

/** Makes this process report another Node version until the test ends. Node behaves as before. */
export function pretendNodeVersion(node: string): void {
  const real = Object.getOwnPropertyDescriptor(process, 'versions')!;
  Object.defineProperty(process, 'versions', { ...real, value: { ...process.versions, node } });
  onTestFinished(() => void Object.defineProperty(process, 'versions', real));
}
