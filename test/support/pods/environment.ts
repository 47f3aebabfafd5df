/** Builds a container's environment and command as the kubelet does. */
import type { ContainerSpec, Objects, Pod, Service, Variable } from './types.ts';

/**
 * Replaces `$(NAME)` with the value of the environment variable. `$$` becomes `$`, so `$$(NAME)` is not expanded.
 * Unknown names are left unchanged.
 */
export function expand(text: string, variables: Readonly<Record<string, string>>): string {
  return text.replaceAll(/\$(?:\$|\(([^)]*)\))/g, (found, name: string | undefined) => {
    if (name === undefined) return '$';
    return Object.hasOwn(variables, name) ? variables[name]! : found;
  });
}

/** Later sources override earlier ones: Services, `envFrom`, `env`. A variable can refer to earlier variables. */
export async function resolveEnvironment(
  { env = [], envFrom = [] }: Pick<ContainerSpec, 'env' | 'envFrom'>,
  pod: Pod,
  podIp: string,
  objects: Objects,
): Promise<Record<string, string>> {
  const variables: Record<string, string> =
    pod.spec.enableServiceLinks === false ? {} : Object.assign({}, ...objects.services.map(linksOf));
  for (const { prefix = '', configMapRef, secretRef } of envFrom) {
    const { name, optional = false } = configMapRef ?? secretRef!;
    const keys = await (configMapRef === undefined ? objects.secret(name) : objects.configMap(name));
    if (keys === undefined && !optional) throw new Error(`the envFrom source ${name} does not exist`);
    for (const [key, value] of Object.entries(keys ?? {})) variables[prefix + key] = value.toString();
  }
  for (const variable of env) {
    const value = await resolveValue(variable, pod, podIp, objects);
    if (value !== undefined) variables[variable.name] = variable.valueFrom === undefined ? expand(value, variables) : value;
  }
  return variables;
}

async function resolveValue(
  { name, value = '', valueFrom }: Variable,
  pod: Pod,
  podIp: string,
  objects: Objects,
): Promise<string | undefined> {
  if (valueFrom === undefined) return value;
  const { fieldRef, configMapKeyRef, secretKeyRef } = valueFrom;
  if (fieldRef !== undefined) return fieldOf(fieldRef.fieldPath, pod, podIp);
  const wanted = configMapKeyRef ?? secretKeyRef;
  if (wanted === undefined) throw new Error(`the test cannot resolve the value of ${name}: ${JSON.stringify(valueFrom)}`);
  const keys = await (configMapKeyRef === undefined ? objects.secret(wanted.name) : objects.configMap(wanted.name));
  const found = keys?.[wanted.key];
  if (found === undefined && wanted.optional !== true) throw new Error(`${wanted.name} has no key ${wanted.key} for ${name}`);
  return found?.toString();
}

function fieldOf(path: string, { metadata }: Pod, podIp: string): string {
  const fields: Readonly<Record<string, string | undefined>> = {
    'metadata.name': metadata.name,
    'metadata.namespace': metadata.namespace,
    'metadata.uid': metadata.uid,
    'status.podIP': podIp,
    'status.podIPs': podIp,
  };
  const value = fields[path];
  if (value === undefined) throw new Error(`the test does not support the pod field ${path}`);
  return value;
}

/** Returns the environment variables that each Service with a cluster IP adds, unless the pod disables service links. */
function linksOf({ metadata, spec: { clusterIP = 'None', ports } }: Service): Record<string, string> {
  if (clusterIP === 'None') return {};
  const name = variableName(metadata.name);
  const links: Record<string, string> = { [`${name}_SERVICE_HOST`]: clusterIP };
  for (const [index, { name: portName, port, protocol = 'TCP' }] of ports.entries()) {
    const address = `${protocol.toLowerCase()}://${clusterIP}:${port}`;
    if (index === 0) Object.assign(links, { [`${name}_SERVICE_PORT`]: String(port), [`${name}_PORT`]: address });
    if (portName !== undefined) links[`${name}_SERVICE_PORT_${variableName(portName)}`] = String(port);
    const link = `${name}_PORT_${port}_${protocol}`;
    Object.assign(links, {
      [link]: address,
      [`${link}_PROTO`]: protocol.toLowerCase(),
      [`${link}_PORT`]: String(port),
      [`${link}_ADDR`]: clusterIP,
    });
  }
  return links;
}

function variableName(name: string): string {
  return name.toUpperCase().replaceAll('-', '_');
}
