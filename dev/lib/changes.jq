# The differences between two sets of objects, in the form that the chart's template trawl.applyChanges reads.

# Yields {path, value} for each field that differs; the value null removes it. Lists are replaced whole, except a pod's
# containers, in which several components change different fields.
def changes($old; $new; $path):
  if $old == $new then empty
  elif ([$old, $new] | all(type == "object")) or ($path[-1] == "containers" and [$old[]?.name] == [$new[]?.name]) then
    ([$old, $new | keys[]] | unique[]) as $key | changes($old[$key]; $new[$key]; $path + [$key])
  else {path: $path, value: $new}
  end;

# Yields each path of a list of changes that another change would overwrite.
def overlaps:
  map(.path) | sort | range(1; length) as $next | .[$next - 1] as $path
  | select(.[$next][:$path | length] == $path) | $path | map(tostring) | join(".");
