import type { Output } from '../../src/cli/output/terminal.ts';

export interface RecordedOutput extends Output {
  /** Each result as it was printed. */
  readonly printed: string[];
  /** Each line of stderr. */
  readonly errLines: string[];
  /** Each state of the live line. */
  readonly drawn: string[];
}

/** An output that records everything. By default it behaves like a pipe. */
export function recordedOutput(facts: Partial<Pick<Output, 'width' | 'errWidth' | 'live'>> = {}): RecordedOutput {
  const printed: string[] = [];
  const errLines: string[] = [];
  const drawn: string[] = [];
  return {
    printed,
    errLines,
    drawn,
    out: (text) => printed.push(text),
    write: (piece) => {
      printed.push(piece.toString());
      return Promise.resolve();
    },
    err: (text) => errLines.push(text),
    rewrite: (text) => drawn.push(text),
    terminal: false,
    width: Infinity,
    errWidth: 80,
    live: false,
    style: (_name, text) => text,
    ...facts,
  };
}
