using System.Runtime.Versioning;
using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using NUnit.Framework;
using Redis.Server.Tests.Deployment;

namespace Redis.Server.Tests.Documents.Walks;

/// <summary>
/// Stands in for Kubernetes under one Helm release: renders the chart, and runs the StatefulSet's command, probes and
/// stop hook as processes. Pod N runs on machine N + 1. A volume is a directory, whose path replaces the mount path.
/// </summary>
[UnsupportedOSPlatform("windows")]
internal sealed class ChartRelease(Machines machines)
{
    public const string Namespace = "databases";

    private readonly SortedDictionary<int, Pod> _pods = [];
    private readonly List<string> _values = [];
    private JsonNode _live = new JsonObject();
    private string _image = "";

    /// <summary>The folder with the chart and the image's scripts.</summary>
    private static string Deploy { get; } = SourceTree.PathOf("docs", "deploy");

    private JsonNode Set => _live["StatefulSet/redis-raft"]!["spec"]!;

    /// <summary>Converts YAML documents to JSON, with a chart that it creates in the given folder.</summary>
    public static async Task<JsonNode[]> ParseAsync(string folder, string manifests)
    {
        string chart = Path.Combine(folder, $"{Guid.NewGuid()}");
        string templates = Directory.CreateDirectory(Path.Combine(chart, "templates")).FullName;
        File.Copy(SourceTree.PathOf("docs", "deploy", "helm", "Chart.yaml"), Path.Combine(chart, "Chart.yaml"));
        await File.WriteAllTextAsync(Path.Combine(chart, "manifests"), manifests);
        await File.WriteAllTextAsync(Path.Combine(templates, "json.yaml"), """
            {{ $all := list }}{{ range .Files.Get "manifests" | splitList "---\n" }}{{ with fromYaml . }}
            {{ $all = append $all . }}{{ end }}{{ end }}json: {{ toJson $all }}
            """);
        JsonNode all = JsonNode.Parse(Regex.Match(await RenderAsync(chart), "(?m)^json: (.*)").Groups[1].Value)!;
        return [.. all.AsArray().Select(manifest => manifest!.DeepClone())];
    }

    /// <summary>Sets a key of a Secret or ConfigMap.</summary>
    public void Put(string name, string key, string value)
    {
        string file = Path.Combine(Folder("objects", name), key);
        File.Delete(file); // a mount has made it read-only
        File.WriteAllText(file, value);
    }

    /// <summary>helm upgrade --install --reuse-values. No pod changes yet.</summary>
    /// <exception cref="InvalidOperationException">Helm refuses the values.</exception>
    public async Task UpgradeAsync(string values)
    {
        string chart = Folder($"{Guid.NewGuid()}");
        await HelmChartTests.CopyChartAsync(chart, _live.ToJsonString());
        string manifests = await RenderAsync(chart,
            ["--set", string.Join(',', _values.Append(values)), $"--is-upgrade={_values.Count > 0}"]);
        _values.Add(values);

        _live = new JsonObject();
        foreach (JsonNode manifest in await ParseAsync(machines.Root, manifests))
        {
            string name = $"{manifest["metadata"]!["name"]}";
            _live[$"{manifest["kind"]}/{name}"] = manifest;
            if (manifest["data"]?["password"] is { } password)
                Put(name, "password", Encoding.UTF8.GetString(Convert.FromBase64String($"{password}")));
        }

        _image = Folder(chart, "image");
        await machines.TypeAsync(1, $"install {Machines.Quoted(Deploy)}/*.sh {_image}");
        File.CreateSymbolicLink(Path.Combine(_image, "redis-raft-server"), ServerProcess.Program);
    }

    /// <summary>Creates and deletes pods until there are as many as the set says.</summary>
    public async Task ScaleAsync()
    {
        int replicas = (int)Set["replicas"]!;
        while (_pods.Count > replicas)
            await DeleteAsync(_pods.Keys.Last());
        foreach (int ordinal in Enumerable.Range(0, replicas).Where(ordinal => !_pods.ContainsKey(ordinal)))
        {
            _pods[ordinal] = CreatePod(ordinal);
            await StartContainerAsync(ordinal);
        }
    }

    /// <summary>A rolling update: from the last pod to the first, each when all are ready.</summary>
    public async Task RollAsync()
    {
        for (int ordinal = _pods.Count - 1; ordinal >= 0; ordinal--)
        {
            await DeleteAsync(ordinal);
            await ScaleAsync();
            await ReadyAsync();
        }
    }

    /// <summary>Kills all pods, and creates them again. The given ones lose their volumes.</summary>
    public async Task RecreateAllAsync(params int[] lost)
    {
        foreach (int ordinal in _pods.Keys)
            await machines.CutPowerAsync(ordinal + 1);
        _pods.Clear();
        foreach (int ordinal in lost)
            Directory.Delete(Folder("objects", $"data-{ordinal}"), recursive: true);
        await ScaleAsync();
    }

    /// <summary>Waits until all pods pass all probes, and restarts containers that exit meanwhile.</summary>
    public async Task ReadyAsync()
    {
        foreach ((int ordinal, Pod pod) in _pods)
        {
            foreach (string probe in (string[])["startupProbe", "readinessProbe", "livenessProbe"])
            {
                await Eventually.TrueAsync($"the {probe} of pod {ordinal}", async () =>
                {
                    if (machines.HasEnded(ordinal + 1))
                        await StartContainerAsync(ordinal);
                    return await PassesAsync(ordinal, pod.Container[probe]!);
                });
            }
        }
    }

    public Task StartContainerAsync(int ordinal)
    {
        Pod pod = _pods[ordinal];
        string program = pod.Container["command"] is { } command ? pod.Words(command) : "entrypoint.sh";
        return machines.LeaveRunningAsync(
            ordinal + 1, new Example(pod.Line($"{program} {pod.Words(pod.Container["args"]!)}"), ""));
    }

    /// <summary>Runs a pod's stop hook in the background. Its exit code appears in the pod's /tmp/hook.</summary>
    public Task StartStopHookAsync(int ordinal)
    {
        Pod pod = _pods[ordinal];
        string hook = pod.Words(pod.Container["lifecycle"]!["preStop"]!["exec"]!["command"]!);
        return ExecAsync(ordinal, $"({hook}; echo code $? > /tmp/hook) >/dev/null 2>&1 &");
    }

    /// <summary>kubectl exec, with a shell.</summary>
    public Task<string> ExecAsync(int ordinal, string command) => machines.TypeAsync(
        ordinal + 1, _pods[ordinal].Line($"sh -c {Machines.Quoted(_pods[ordinal].Resolve(command))}"));

    /// <summary>Repeats a command in a pod until its output contains the text.</summary>
    public Task ExpectAsync(int ordinal, string command, string text) => Eventually.TrueAsync(
        $"'{text}' from {command} in pod {ordinal}",
        async () => (await ExecAsync(ordinal, command)).Contains(text, StringComparison.Ordinal));

    private static async Task<string> RenderAsync(string chart, params string[] options)
    {
        (int code, string output) =
            await HelmChartTests.HelmAsync(["template", "redis-raft", chart, "--namespace", Namespace, .. options]);
        return code == 0 ? output : throw new InvalidOperationException(output);
    }

    private async Task DeleteAsync(int ordinal)
    {
        Assert.That(await PassesAsync(ordinal, _pods[ordinal].Container["lifecycle"]!["preStop"]!));
        Assert.That(await machines.TerminateAsync(ordinal + 1), Is.EqualTo("0"));
        _pods.Remove(ordinal);
    }

    /// <summary>A failure takes a moment, so that polling leaves the processor to the nodes.</summary>
    private async Task<bool> PassesAsync(int ordinal, JsonNode handler) =>
        (await ExecAsync(ordinal, $"{_pods[ordinal].Words(handler["exec"]!["command"]!)} && echo passed || sleep 0.2"))
            .EndsWith("passed\n", StringComparison.Ordinal);

    private Pod CreatePod(int ordinal)
    {
        JsonNode spec = Set["template"]!["spec"]!;
        string uid = $"{Guid.NewGuid()}";
        Pod pod = new(spec["containers"]![0]!, Path.Combine(Folder(uid), "exec"));
        foreach (JsonNode? mount in pod.Container["volumeMounts"]!.AsArray())
        {
            string name = $"{mount!["name"]}";
            pod.Mounts[$"{mount["mountPath"]}"] = name == $"{Set["volumeClaimTemplates"]![0]!["metadata"]!["name"]}"
                ? Folder("objects", $"{name}-{ordinal}")
                : Provide(spec["volumes"]!.AsArray().Single(volume => $"{volume!["name"]}" == name)!, uid);
        }

        pod.Variables["DATA_DIR"] = pod.Mounts["/data"];
        pod.Variables["TMPDIR"] = pod.Mounts.GetValueOrDefault("/tmp", "/proc"); // read-only without a volume
        pod.Variables["DOTNET_EnableDiagnostics"] = "0";
        foreach (JsonNode? variable in pod.Container["env"]!.AsArray())
        {
            JsonNode? from = variable!["valueFrom"];
            pod.Variables[$"{variable["name"]}"] = from is null ? pod.Resolve($"{variable["value"]}")
                : from["secretKeyRef"] is { } secret
                    ? File.ReadAllText(Path.Combine(Folder("objects", $"{secret["name"]}"), $"{secret["key"]}"))
                : Field($"{from["fieldRef"]!["fieldPath"]}");
        }

        File.WriteAllLines(pod.Launcher,
        [
            .. pod.Variables.Select(variable => $"export {variable.Key}={Machines.Quoted(variable.Value)}"),
            $"PATH={_image}:$PATH", "exec \"$@\"",
        ]);
        return pod;

        string Field(string path) => path switch
        {
            "metadata.name" => $"redis-raft-{ordinal}",
            "metadata.namespace" => Namespace,
            "metadata.uid" => uid,
            _ => throw new NotSupportedException(path),
        };
    }

    private string Provide(JsonNode volume, string uid)
    {
        if (volume["emptyDir"] is not null)
            return Folder(uid, $"{volume["name"]}");
        if (volume["persistentVolumeClaim"] is { } claim)
            return Folder("objects", $"{claim["claimName"]}");

        // As in Kubernetes, each key is a symbolic link.
        JsonNode source = volume["secret"] ?? volume["configMap"]!;
        string folder = Folder(uid, $"{volume["name"]}");
        foreach (string file in Directory.GetFiles(Folder("objects", $"{source["secretName"] ?? source["name"]}")))
        {
            File.SetUnixFileMode(file, (UnixFileMode)(int)source["defaultMode"]!);
            File.CreateSymbolicLink(Path.Combine(folder, Path.GetFileName(file)), file);
        }

        return folder;
    }

    private string Folder(params string[] path) =>
        Directory.CreateDirectory(Path.Combine([machines.Root, .. path])).FullName;

    /// <param name="Container">Its part of the template from which it was created.</param>
    /// <param name="Launcher">A script that runs its arguments in the container's environment.</param>
    private sealed record Pod(JsonNode Container, string Launcher)
    {
        public Dictionary<string, string> Variables { get; } = [];

        public Dictionary<string, string> Mounts { get; } = [];

        public string Line(string command) => $"sh {Launcher} {command}";

        public string Words(JsonNode words) =>
            string.Join(' ', words.AsArray().Select(word => Machines.Quoted(Resolve((string)word!))));

        /// <summary>Replaces $(VARIABLE) and mount paths.</summary>
        public string Resolve(string text) => Regex.Replace(text, @"\$\((\w+)\)|(?<=^| )/\w+", match =>
            match.Groups[1].Success ? Variables[match.Groups[1].Value]
            : Mounts.GetValueOrDefault(match.Value, match.Value));
    }
}
