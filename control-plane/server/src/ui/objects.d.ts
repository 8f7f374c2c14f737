// The types that the JSDoc comments of page/ name. An interface has only the fields that the page reads.

/** Amounts by resource, such as `{cpu: '500m'}`. */
type Quantities = Record<string, string>;

interface Resources {
  requests?: Quantities;
  limits?: Quantities;
}

interface Metadata {
  name: string;
  namespace?: string;
  uid: string;
  resourceVersion?: string;
  creationTimestamp: string;
  deletionTimestamp?: string;
  labels?: Record<string, string>;
  annotations?: Record<string, string>;
}

interface ApiObject {
  metadata: Metadata;
}

/** The kind of a CustomResourceDefinition, which has this name. */
interface CustomKind {
  name: string;
  plural: string;
  kind: string;
  apiVersion: string;
  scope: 'Namespaced'|'Cluster';
}

interface TableRow {
  cells: unknown[];
  object: ApiObject;
}

/** What the server says is wrong with an object. */
interface Problem {
  namespace: string;
  uid: string;
  severity: 'Failed'|'Stuck'|'Waiting';
  isDown: boolean;
  reason: string;
  message: string;
  detail: string;
  output: {pod: string, container: string, restarts: number}|null;
}

interface QueueReport {
  namespaces: NamespaceShare[];
  waiting: QueueEntry[];
  omitted: number;
}

interface NamespaceShare {
  name: string;
  weight: number;
  sharePercent: number;
  dominantResource: string;
  requests: Quantities;
  runningPods: number;
  waitingPods: number;
}

interface QueueEntry {
  position: number|null;
  namespace: string;
  kind: string;
  name: string;
  pods: number;
  requests: Quantities;
  since: string;
  reason: string;
}

interface Container {
  name: string;
  image?: string;
  command?: string[];
  args?: string[];
  env?: {name: string, value?: string, valueFrom?: object}[];
  resources?: Resources;
  restartPolicy?: string;
}

interface PodSpec {
  containers: Container[];
  initContainers?: Container[];
  nodeName?: string;
  overhead?: Quantities;
  resources?: Resources;
  volumes?: {emptyDir?: object, persistentVolumeClaim?: {claimName: string}}[];
}

interface PodTemplate {
  metadata?: {labels?: Record<string, string>};
  spec: PodSpec;
}

interface Pod extends ApiObject {
  spec: PodSpec;
  status: {phase?: string, containerStatuses?: {name: string, state?: {running?: object}}[]};
}

interface Claim extends ApiObject {
  spec: {accessModes?: string[], resources?: Resources, storageClassName?: string, volumeName?: string};
  status: {phase?: string, capacity?: Quantities};
}

interface CronJob extends ApiObject {
  spec: {suspend?: boolean, jobTemplate: {metadata?: {annotations?: Record<string, string>}, spec: {template: PodTemplate}}};
}

interface JobCondition {
  type: string;
  reason?: string;
  message?: string;
}

interface Job extends ApiObject {
  status?: {conditions?: JobCondition[]};
}

/** What the servers keep of a Job that has ended. */
interface JobRecord extends ApiObject {
  cronJob?: string;
  startTime?: string;
  endTime: string;
  result: string;
  cause?: string;
  message?: string;
  pod?: string;
  succeeded?: number;
  attempts?: number;
  unmeasuredPods?: number;
  usage?: {durationMillis?: number, peakMemoryBytes?: number, sampled?: boolean, memoryIsUpperBound?: boolean};
  parameters?: Record<string, string>;
}

/** A CronJob in the graph of its pipeline. */
interface Step {
  name: string;
  /** The name of each step that it waits for, and perhaps how that has to end. */
  after: string[][];
  column: number;
  row: number;
}

interface PipelineRun {
  name: string;
  /** The latest Job of each step, unless it is deleted. */
  jobs: Map<string, Job | undefined>;
  failed: Job[];
  created: number;
  due: number;
  retries: number;
  state: State;
}

/** A Deployment, a StatefulSet or a DaemonSet. */
interface Workload extends ApiObject {
  spec: {template: PodTemplate, volumeClaimTemplates?: ApiObject[]};
}

/** A pod template that a workload has had. */
interface Revision extends ApiObject {
  number: number;
  template: PodTemplate;
  /** How many pods there are from it. */
  pods: number;
}

/** What state.js says about an object. */
interface State {
  level: string;
  word: string;
  detail?: string;
}

/** A column of `table` in parts.js. */
interface Column<Row> {
  title: string;
  class?: string;
  cell: (row: Row) => unknown;
}

/** What `render` in dom.js can show: descriptions, text, lists of them, or nothing. */
type View = unknown;

/** What the death of nodes does to one object. */
interface NodeLossEffect {
  kind: string;
  namespace?: string;
  name?: string;
  outcome: string;
  survives: boolean;
  message: string;
  seconds?: number;
}

interface NodeLoss {
  nodes: string[];
  effects?: NodeLossEffect[];
  omittedEffects?: number;
  assumptions?: string[];
}

interface NodeLossReport {
  losses?: NodeLoss[];
  checkedNodes: number;
  totalNodes: number;
}
