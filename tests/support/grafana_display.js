// Reads [[field config, value]] on stdin, and prints the name of the colour in which Grafana displays each value.
const { createTheme, getActiveThreshold, getDisplayProcessor } = require("@grafana/data");

// The value formats need these globals of a browser. If they were set before the import, it would need a DOM.
globalThis.navigator ??= { languages: ["en"] };
globalThis.window = globalThis;

const theme = createTheme();
const NAMES = ["red", "green", "blue", "orange", "gray", "purple", "text"];

function colorName([config, value]) {
  // Grafana does this when it loads a dashboard, because JSON has no infinity.
  if (config.thresholds) config.thresholds.steps[0].value = -Infinity;
  // A time series keeps its own colour, and the thresholds colour the area behind it.
  if (config.custom?.thresholdsStyle) return getActiveThreshold(value, config.thresholds.steps).color;
  const field = { name: "value", type: "number", config, values: [value] };
  const { color } = getDisplayProcessor({ field, theme })(value);
  return NAMES.find((name) => theme.visualization.getColorByName(name) === color) ?? color;
}

console.log(JSON.stringify(JSON.parse(require("fs").readFileSync(0, "utf8")).map(colorName)));
