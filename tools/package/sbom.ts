/** Generates the CycloneDX SBOM of a package. It contains no random IDs or timestamps, so that builds are reproducible. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { version } from '../../src/version.ts';
import { readPackageManifest } from './licences.ts';

/**
 * @param packages the npm package directories
 * @param node the Node directory, if the package includes Node
 */
export function sbom(name: string, packages: readonly string[], node?: string): string {
  const components = [...packages.map(readPackageComponent), ...(node === undefined ? [] : [readNodeComponent(node)])];
  const unique = new Map(components.map((component) => [component['bom-ref'], component]));
  const document = {
    $schema: 'http://cyclonedx.org/schema/bom-1.6.schema.json',
    bomFormat: 'CycloneDX',
    specVersion: '1.6',
    version: 1,
    metadata: {
      component: {
        type: 'application',
        'bom-ref': `pkg:npm/etcd-warden@${version}`,
        name: 'etcd-warden',
        version,
        purl: `pkg:npm/etcd-warden@${version}`,
        licenses: [{ expression: 'Apache-2.0' }],
        properties: [{ name: 'etcd-warden:file', value: name }],
      },
    },
    components: [...unique.values()],
  };
  return `${JSON.stringify(document, undefined, 2)}\n`;
}

function readPackageComponent(directory: string) {
  const { name, version: release, license = '' } = readPackageManifest(directory);
  // The @ of a scope is encoded (purl-spec, type npm).
  const purl = `pkg:npm/${name.replace('@', '%40')}@${release}`;
  return { type: 'library', 'bom-ref': purl, name, version: release, purl, licenses: [{ expression: license }] };
}

/** The CPE lets scanners find Node vulnerabilities. */
function readNodeComponent(directory: string) {
  const { version: release } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')) as { readonly version: string };
  const purl = `pkg:generic/node@${release}`;
  return {
    // Syft, and with it Grype, drops components of the type `platform`.
    type: 'application',
    'bom-ref': purl,
    name: 'node',
    version: release,
    purl,
    cpe: `cpe:2.3:a:nodejs:node.js:${release}:*:*:*:*:*:*:*`,
    licenses: [{ license: { id: 'MIT' } }],
  };
}
