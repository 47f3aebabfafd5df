/** Writes the terminal picture in docs/images. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { terminalSvg, transcriptOf } from './terminal.ts';

const DOCS = join(import.meta.dirname, '../../docs');

const transcript = transcriptOf(readFileSync(join(DOCS, 'tutorials/demo.md'), 'utf8'), 'The daemon at work');
writeFileSync(join(DOCS, 'images/daemon.svg'), terminalSvg(transcript));
