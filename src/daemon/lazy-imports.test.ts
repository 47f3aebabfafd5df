import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';

/** Imports the module in a separate process. @returns the packages that were loaded for it */
function listLoadedPackages(module: string): string[] {
  const script = `
    const { registerHooks } = await import('node:module');
    const loaded = new Set();
    registerHooks({ load(url, context, next) { loaded.add(url); return next(url, context); } });
    await import(${JSON.stringify(new URL(module, import.meta.url).href)});
    const names = [...loaded].flatMap((url) => /node_modules\\/((?:@[^/]+\\/)?[^/]+)/.exec(url)?.[1] ?? []);
    process.stdout.write(JSON.stringify([...new Set(names)].sort()), () => process.exit(0));`;
  return JSON.parse(
    execFileSync(process.execPath, ['--input-type=module', '--eval', script], {
      cwd: fileURLToPath(new URL('.', import.meta.url)),
    }).toString(),
  ) as string[];
}

describe('the memory of an idle daemon', () => {
  test('holds no etcd or S3 client', () => {
    const packages = listLoadedPackages('./daemon.ts');
    expect(packages).toContain('croner');
    expect(
      packages.filter((name) =>
        /^(@aws-sdk|@smithy|@grpc|@bufbuild|protobufjs|age-encryption|fast-xml-parser|modern-tar|hash-wasm|convict|yaml)/.test(name),
      ),
    ).toEqual([]);
  });

  test('a job loads only the text decoder before it knows its kind', () => {
    expect(listLoadedPackages('./jobs/serve-job.ts')).toEqual(['@exodus/bytes']);
  });
});
