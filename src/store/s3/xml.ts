/** Parses the XML documents of a bucket that the SDK cannot read, or reads only in part. */
import { asError, WardenError } from '../../errors.ts';

export interface XmlElement {
  readonly name: string;
  readonly text: string;
  readonly children: readonly XmlElement[];
}

/** The parser's form of a node has one field: the name of an element with its nodes, or `#text` with a string. */
interface ParsedNode {
  readonly [name: string]: string | readonly ParsedNode[];
  readonly [metadata: symbol]: { readonly endIndex?: number } | undefined;
}

/** Spaces may be part of a prefix. The metadata shows whether an element was closed. */
const OPTIONS = { preserveOrder: true, parseTagValue: false, trimValues: false, ignorePiTags: true, captureMetaData: true } as const;
/** Bounds the entities that a document defines itself. */
const MAX_EXPANDED_LENGTH = 100_000;

/**
 * @param xml empty if the bucket has no such document
 * @returns the document, as an element without a name
 * @throws WardenError `store-unavailable`
 */
export async function parseXml(xml: string): Promise<XmlElement> {
  const [{ XMLParser }, { EntityDecoder }] = await Promise.all([import('fast-xml-parser'), import('@nodable/entities')]);
  try {
    // The default decoder ignores numeric character references.
    const entityDecoder = new EntityDecoder({ limit: { maxExpandedLength: MAX_EXPANDED_LENGTH } });
    const nodes = new XMLParser({ ...OPTIONS, entityDecoder }).parse(xml) as ParsedNode[];
    const isClosed = nodes.some((node) => node[XMLParser.getMetaDataSymbol() as symbol]?.endIndex !== undefined);
    if (!isClosed && xml.trim() !== '') throw new Error('it ends before its root element is closed');
    return elementOf('', nodes);
  } catch (cause) {
    throw new WardenError('store-unavailable', `the response of the bucket is not valid XML: ${asError(cause).message}`, { cause });
  }
}

/** Returns the elements at any depth, in document order. */
export function descendantsOf({ children }: XmlElement): XmlElement[] {
  return children.flatMap((child) => [child, ...descendantsOf(child)]);
}

export function findElements(parent: XmlElement, name: string): XmlElement[] {
  return descendantsOf(parent).filter((element) => element.name === name);
}

function elementOf(name: string, nodes: readonly ParsedNode[]): XmlElement {
  let text = '';
  const children: XmlElement[] = [];
  for (const [key, content] of nodes.flatMap((node) => Object.entries(node))) {
    if (typeof content === 'string') text += content;
    else children.push(elementOf(key, content));
  }
  return { name, text, children };
}
