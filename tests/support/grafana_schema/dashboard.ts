// The type of a dashboard's JSON file, assembled from the types in Grafana's own package.
import type { AnnotationQuery, Dashboard, DataQuery, DataSourceRef, FieldConfig, FieldConfigSource, Panel, RowPanel } from "@grafana/schema";
import type * as stat from "@grafana/schema/dist/esm/raw/composable/stat/panelcfg/x/StatPanelCfg_types.gen";
import type * as stateTimeline from "@grafana/schema/dist/esm/raw/composable/statetimeline/panelcfg/x/StateTimelinePanelCfg_types.gen";
import type * as table from "@grafana/schema/dist/esm/raw/composable/table/panelcfg/x/TablePanelCfg_types.gen";
import type * as timeSeries from "@grafana/schema/dist/esm/raw/composable/timeseries/panelcfg/x/TimeSeriesPanelCfg_types.gen";

// TypeScript does not accept a string for a member of an enum, so this replaces each string enum with its values.
type AsJson<Type> = Type extends string
  ? `${Type}`
  : Type extends object
    ? { [Key in keyof Type]: AsJson<Type[Key]> }
    : Type;

// The schema leaves these two types to the data source, so their fields are not Grafana's own definitions.
// They are the fields that Outlast uses, as @grafana/prometheus names them in its dataquery and annotations modules.
interface PrometheusQuery extends DataQuery {
  datasource: DataSourceRef;
  expr: string;
  instant?: boolean;
  legendFormat?: string;
  range?: boolean;
}

interface PrometheusAnnotation extends AnnotationQuery {
  expr: string;
  step?: string;
  tagKeys?: string;
  textFormat?: string;
  titleFormat?: string;
}

// Grafana's Panel accepts any options and any custom field config. This accepts only those of the panel's plugin.
interface PluginPanel<Name, Options, Custom> extends Omit<Panel, "type" | "options" | "fieldConfig" | "targets"> {
  type: Name;
  options?: Options;
  fieldConfig?: Omit<FieldConfigSource, "defaults"> & { defaults: Omit<FieldConfig, "custom"> & { custom?: Custom } };
  targets: PrometheusQuery[];
}

type KnownPanel =
  | PluginPanel<"stat", stat.Options, never>
  | PluginPanel<"state-timeline", stateTimeline.Options, stateTimeline.FieldConfig>
  | PluginPanel<"table", table.Options, table.FieldConfig>
  | PluginPanel<"timeseries", timeSeries.Options, timeSeries.FieldConfig>;

interface Row extends Omit<RowPanel, "panels"> {
  panels: KnownPanel[];
}

interface KnownDashboard extends Omit<Dashboard, "annotations" | "panels"> {
  annotations?: { list: PrometheusAnnotation[] };
  panels: (KnownPanel | Row)[];
}

export type DashboardJson = AsJson<KnownDashboard>;
