# Makes of docs/observation.schema.json one observation of each type that has every field, each with a value of its own.

def example($root; $path):
  ($path | explode | reduce .[] as $c (7; (. * 31 + $c) % 60000) + 1) as $number
  | if .["$ref"] then $root["$defs"][.["$ref"] | ltrimstr("#/$defs/")] | example($root; $path)
    elif .enum then .enum[0]
    elif .format == "date-time" then 1790000000 + $number | todate
    elif .format == "ip" then "10.0.\($number / 256 | floor).\($number % 256)"
    elif .type == "string" then "\($number)-text"
    elif .type == "boolean" then true
    elif .type == "array" then [.items | example($root; $path)]
    elif .properties then .properties | with_entries(.key as $key | .value |= example($root; "\($path).\($key)"))
    elif .type == "object" then {key: ["\($number)-text"]}
    else $number end;

. as $root
| (del(.properties.details) | example($root; "")) as $envelope
| .["$defs"].Details.oneOf[]
| .required[0] as $type
| $envelope + {id: "every-field-of-\($type)", observation_type: $type, details: example($root; "details")}
