# The jobs arrive together, and each has one attempt. Only the one with the empty text fails.
magne-actors pause work >&2
for text in a "" abcd; do magne-actors publish --id "text-$text" embed "\"$text\"" >&2; done
magne-actors resume work >&2
for text in a "" abcd; do
	until magne-actors job status "text-$text" -o json | grep -q '"done"\|"failed"'; do sleep 0.2; done
	magne-actors job status "text-$text" -o json | python3 -c 'import json, sys; s = json.load(sys.stdin); print(s["state"], s.get("result"))'
done
