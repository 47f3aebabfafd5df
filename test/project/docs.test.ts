import { existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { terminalSvg, transcriptOf } from '../../tools/docs/terminal.ts';
import { expectGenerated } from '../support/generated-page.ts';
import { anchorOf } from '../support/markdown-anchor.ts';

const ROOT = join(import.meta.dirname, '../..');
const PAGES = globSync(['*.md', '{docs,bench,deploy}/**/*.md'], { cwd: ROOT });
const INDEX = 'docs/README.md';
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
const prose = (path: string): string => read(path).replaceAll(/^```[^]*?^```/gm, '');
const linksOf = (path: string): string[] => Array.from(prose(path).matchAll(/\]\((?!https?:)([^)]+)\)/g), ([, link]) => link!);

function anchorsOf(path: string): string[] {
  return Array.from(prose(path).matchAll(/^#+ (.*)$/gm), ([, heading]) => anchorOf(heading!));
}

test('every link leads to a file and a heading that exist', () => {
  const broken = PAGES.flatMap((page) =>
    linksOf(page).flatMap((link) => {
      const [file = '', anchor] = link.split('#');
      const target = file === '' ? page : join(dirname(page), file);
      return existsSync(join(ROOT, target)) && (anchor === undefined || anchorsOf(target).includes(anchor)) ? [] : `${page}: ${link}`;
    }),
  );
  expect(broken).toEqual([]);
});

test('every link in a message, an alert, a unit or an example leads to a page and a heading that exist', () => {
  const sources = globSync(['src/**/*.ts', '{config,deploy,systemd}/**/*.{yaml,tpl,json,sh,service,timer}'], { cwd: ROOT }).filter(
    (path) => !path.endsWith('.test.ts'),
  );
  const links = new Set(sources.flatMap((path) => read(path).match(/\bdocs\/[\w/-]+\.md(?:#[\w-]+)?/g) ?? []));
  const broken = [...links].filter((link) => {
    const [page = '', anchor] = link.split('#');
    return !PAGES.includes(page) || (anchor !== undefined && !anchorsOf(page).includes(anchor));
  });
  expect(links).toContain('docs/reference/systemd.md#drop-ins');
  expect(broken).toEqual([]);
});

test('the index links to every page of the manual', () => {
  const linked = linksOf(INDEX).map((link) => join('docs', link));
  const manual = PAGES.filter((page) => /^docs\/(?:tutorials|guides|reference)\//.test(page));
  expect(manual.filter((page) => !linked.includes(page))).toEqual([]);
});

test.each(['README.md', 'README.zh-CN.md'])('%s links to the index', (readme) => {
  expect(linksOf(readme)).toContain(INDEX);
});

test('both READMEs have the same commands and figures', () => {
  const [english, chinese] = ['README.md', 'README.zh-CN.md'].map((path) =>
    read(path).match(/^ {4}[^#\s][^#\n]*[^#\s]|\d[\d.]* (?:s|[MG]iB)\b/gm),
  );
  expect(chinese?.toSorted()).toEqual(english?.toSorted());
});

test('the terminal picture shows the transcript of docs/tutorials/demo.md', () => {
  expectGenerated('docs/images/daemon.svg', terminalSvg(transcriptOf(read('docs/tutorials/demo.md'), 'The daemon at work')));
});

test('every image tag in the examples is the current version', () => {
  const { version } = JSON.parse(read('package.json')) as { version: string };
  const files = [...PAGES, ...globSync('deploy/**/*.yaml', { cwd: ROOT })];
  const tags = files.flatMap((file) => read(file).match(/etcd-warden:\d+\.\d+\.\d+/g) ?? []);
  expect(new Set(tags)).toEqual(new Set([`etcd-warden:${version}`]));
});
