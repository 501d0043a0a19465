using System.Runtime.Versioning;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Redis.Server.Tests.Documents.Walks;

/// <summary>
/// Stands in for Kubernetes under the manifest of a library sample: runs the StatefulSet's pods as processes, with
/// their variables, volumes and HTTP probes. Pod N runs on machine N + 1. Each new pod has a new IP address, and its
/// name is published only after its container has begun to listen.
/// </summary>
[UnsupportedOSPlatform("windows")]
internal sealed class SampleStatefulSet(Machines machines, JsonNode[] objects)
{
    private const string Namespace = "default";

    private readonly SortedDictionary<int, string> _addresses = [];
    private readonly JsonNode _set = objects.Single(one => $"{one["kind"]}" == "StatefulSet");
    private int _created;

    /// <summary>The program that new pods run.</summary>
    public string Image { get; set; } = "";

    /// <summary>The variables that "kubectl set env" has added for new pods.</summary>
    public Dictionary<string, string> Variables { get; } = [];

    public JsonNode Spec => _set["spec"]!;

    private JsonNode Container => Spec["template"]!["spec"]!["containers"]![0]!;

    /// <summary>The service that gives the pods their names.</summary>
    private JsonNode Service => objects.Single(
        one => $"{one["kind"]}" == "Service" && $"{one["metadata"]!["name"]}" == $"{Spec["serviceName"]}")["spec"]!;

    /// <summary>Creates the missing pods, each after the one before is ready unless the policy is Parallel.</summary>
    public async Task ScaleAsync(int replicas)
    {
        int[] missing = [.. Enumerable.Range(0, replicas).Where(ordinal => !_addresses.ContainsKey(ordinal))];
        foreach (int ordinal in missing)
        {
            await CreateAsync(ordinal);
            if ($"{Spec["podManagementPolicy"]}" != "Parallel")
                await AwaitProbeAsync(ordinal, "readinessProbe");
        }
    }

    /// <summary>Creates a pod, and waits until its container has started.</summary>
    public async Task CreateAsync(int ordinal)
    {
        await LaunchAsync(ordinal);
        await AwaitProbeAsync(ordinal, "startupProbe");
        Assert.That($"{Service["clusterIP"]} {Service["publishNotReadyAddresses"]}", Is.EqualTo("None true"));
        PublishNames();
    }

    /// <summary>Creates a pod whose container fails, deletes it again, and returns its output.</summary>
    public async Task<string> CreateFailingAsync(int ordinal)
    {
        await LaunchAsync(ordinal);
        Assert.That(await machines.EndAsync(ordinal + 1), Is.Not.EqualTo("0"));
        _addresses.Remove(ordinal);
        return machines.OutputOf(ordinal + 1);
    }

    public async Task DeleteAsync(int ordinal)
    {
        Assert.That(await machines.TerminateAsync(ordinal + 1), Is.EqualTo("0"));
        _addresses.Remove(ordinal);
        PublishNames();
    }

    /// <summary>Kills a pod together with its volume.</summary>
    public async Task LoseAsync(int ordinal)
    {
        await machines.CutPowerAsync(ordinal + 1);
        Directory.Delete(ClaimOf(ordinal), recursive: true);
        _addresses.Remove(ordinal);
        PublishNames();
    }

    /// <summary>Waits until all pods pass their probes.</summary>
    public async Task ReadyAsync()
    {
        foreach (int ordinal in _addresses.Keys)
        {
            await AwaitProbeAsync(ordinal, "readinessProbe");
            Assert.That(await PassesAsync(ordinal, "livenessProbe"));
        }
    }

    public async Task<bool> PassesAsync(int ordinal, string probe)
    {
        JsonNode request = Container[probe]!["httpGet"]!;
        string options = $"-f -o /dev/null -m {Container[probe]!["timeoutSeconds"]}";
        string url = UrlOf(ordinal, $"{request["path"]}", $"{request["port"]}");

        // A failure takes a moment, so that polling leaves the processor to the nodes.
        return await machines.TypeAsync(ordinal + 1, $"{Curl(options, url)} && echo passed || sleep 0.2") == "passed\n";
    }

    /// <summary>Repeats an HTTP request to a pod until the body of its response matches a pattern.</summary>
    public Task ExpectAsync(int ordinal, string path, string pattern, string options = "") => Eventually.TrueAsync(
        $"'{pattern}' from {path} in pod {ordinal}", async () => Regex.IsMatch(
            await machines.TypeAsync(ordinal + 1, Curl($"-m 15 {options}", UrlOf(ordinal, path, "http"))), pattern));

    /// <summary>The folder with the files of a secret.</summary>
    public string SecretOf(string name) => Directory.CreateDirectory(Path.Combine(machines.Root, name)).FullName;

    private static string Curl(string options, string url) => $"curl -s --noproxy '*' {options} {url}";

    private string NameOf(int ordinal) => $"{_set["metadata"]!["name"]}-{ordinal}";

    private string ClaimOf(int ordinal) => Path.Combine(machines.Root, $"claim-{ordinal}");

    private string UrlOf(int ordinal, string path, string port)
    {
        JsonNode named = Container["ports"]!.AsArray().Single(one => $"{one!["name"]}" == port)!;
        return $"http://{_addresses[ordinal]}:{named["containerPort"]}{path}";
    }

    private string MountPathOf(JsonNode volume) =>
        $"{Container["volumeMounts"]!.AsArray().Single(one => $"{one!["name"]}" == $"{volume["name"]}")!["mountPath"]}";

    private Task AwaitProbeAsync(int ordinal, string probe) =>
        Eventually.TrueAsync($"the {probe} of pod {ordinal}", () => PassesAsync(ordinal, probe));

    private void PublishNames() => machines.SetHosts(
        _addresses.Select(pod => $"{pod.Value} {NameOf(pod.Key)}.{Spec["serviceName"]}.{Namespace}.svc"));

    private async Task LaunchAsync(int ordinal)
    {
        string address = _addresses[ordinal] = $"10.0.0.{100 + _created++}";
        await machines.TypeAsync(ordinal + 1, $"ip addr flush dev eth0 && ip addr add {address}/24 dev eth0");

        JsonNode claim = Spec["volumeClaimTemplates"]![0]!["metadata"]!;
        JsonNode secret = Spec["template"]!["spec"]!["volumes"]!.AsArray().Single(one => one!["secret"] is not null)!;
        Dictionary<string, string> folders = new()
        {
            [MountPathOf(claim)] = Directory.CreateDirectory(ClaimOf(ordinal)).FullName,
            [MountPathOf(secret)] = SecretOf($"{secret["secret"]!["secretName"]}"),
        };
        Dictionary<string, string> variables = new(Variables) { ["DOTNET_EnableDiagnostics"] = "0" };
        foreach (JsonNode? variable in Container["env"]!.AsArray())
        {
            variables[$"{variable!["name"]}"] = $"{variable["valueFrom"]?["fieldRef"]!["fieldPath"]}" switch
            {
                "metadata.name" => NameOf(ordinal),
                "metadata.namespace" => Namespace,
                "" => Regex.Replace(
                    $"{variable["value"]}", $@"\$\((\w+)\)|^({string.Join('|', folders.Keys)})(?=/|$)",
                    match => match.Groups[1].Success ? variables[match.Groups[1].Value] : folders[match.Value]),
                var field => throw new NotSupportedException(field),
            };
        }

        string environment = string.Join(' ', variables.Select(one => Machines.Quoted($"{one.Key}={one.Value}")));
        await machines.LeaveRunningAsync(ordinal + 1, new Example($"env {environment} dotnet {Image}", ""));
    }
}
