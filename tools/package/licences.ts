/** Collects the licenses of all software in a package. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from './bundle.ts';

export interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly license?: string;
  readonly author?: string | { readonly name: string };
  readonly homepage?: string;
}

const RULE = '='.repeat(78);

/** @param directories the npm package directories; the Node package also has a LICENSE file */
export function licences(directories: readonly string[]): string {
  const texts = new Map([ROOT, ...directories].map((directory) => readLicence(directory)));
  return [...texts].map(([title, text]) => `${RULE}\n${title}\n${RULE}\n\n${text.trim()}\n`).join('\n');
}

/** Copies of a package in several directories have the same title, so they are listed once. */
function readLicence(directory: string): readonly [title: string, text: string] {
  const { name, version, license, author, homepage } = readPackageManifest(directory);
  const files = readdirSync(directory).filter((file) => /^(?:licen[cs]e|copying|notice)/i.test(file));
  const texts = files.toSorted().map((file) => readFileSync(join(directory, file), 'utf8'));
  const holder = typeof author === 'object' ? author.name : author;
  const title = name.replace(/^node-linux-.*/, 'Node.js');
  return [
    `${title} ${version}: ${license}`,
    texts.length > 0 ? texts.join('\n') : [`Copyright: ${holder ?? `the authors of ${name}`}`, homepage].join('\n'),
  ];
}

/** @throws Error if the package does not declare a license */
export function readPackageManifest(directory: string): Manifest {
  const manifest = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')) as Manifest;
  if (manifest.license === undefined) throw new Error(`${manifest.name} ${manifest.version} does not declare a license`);
  return manifest;
}
