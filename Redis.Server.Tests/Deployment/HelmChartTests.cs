using System.Diagnostics;
using System.Text.RegularExpressions;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Deployment;

/// <summary>The chart in docs/deploy/helm, checked by Helm itself and without a cluster.</summary>
[TestFixture]
internal sealed class HelmChartTests
{
    private static string Chart => SourceTree.PathOf("docs", "deploy", "helm");

    private static string Manifest => SourceTree.PathOf("docs", "deploy", "kubernetes.yml");

    [Test]
    [Category("Long")]
    public async Task TheChart_PassesLint()
    {
        (int code, string output) = await HelmAsync("lint", "--strict", Chart);
        Assert.That(code, Is.Zero, output);
    }

    /// <summary>With REWRITE_DOCS=1 the file is regenerated below its opening comment, without the Secrets.</summary>
    [Test]
    [Category("Long")]
    public async Task KubernetesYml_IsTheChartWithItsDefaults()
    {
        string text = await File.ReadAllTextAsync(Manifest);
        string expected = text[..text.IndexOf("---\n", StringComparison.Ordinal)]
            + Regex.Replace(await RenderAsync("redis-raft"), "(?s)---\napiVersion: v1\nkind: Secret\n.*?(?=---\n)", "");
        if (Environment.GetEnvironmentVariable("REWRITE_DOCS") == "1")
            await File.WriteAllTextAsync(Manifest, text = expected);
        Assert.That(text, Is.EqualTo(expected), "Run the tests once with REWRITE_DOCS=1 and commit kubernetes.yml.");
    }

    [Test]
    public void TheImage_IsThatOfThisRelease_AndIsNotPulledIfPresent() => Assert.That(File.ReadAllText(Manifest),
        Does.Contain($"image: redis-on-raft:{ServerVersion.Text}\n").And.Contain("imagePullPolicy: IfNotPresent\n"));

    [Test]
    [Category("Long")]
    public async Task Values_BecomeOptionsThatTheServerAccepts()
    {
        string text = await RenderAsync("app", "--set-json", """extraArgs=["--maxmemory",200000000]""", "--set",
            "replicas=5,bootstrapReplicas=2,clusterName=production,slots=,passwordSecret=login,stopWaitSeconds=0,"
            + "clusterDomain=k8s.local,backup.claim=shared,backup.every=2592000,serviceAccountName=backups,"
            + "updateStrategy=OnDelete,antiAffinity=false,storage.className=fast,imagePullSecrets[0].name=pull");
        string[] arguments = [.. Regex.Match(text, @"args:\n(?: +- (.*)\n)+").Groups[1].Captures
            .Select(argument => argument.Value.Trim('"').Replace("$(POD_NAMESPACE)", "ns", StringComparison.Ordinal))];
        ServerOptions options = CommandLine.Parse(ModuleList.All, arguments, TextReader.Null);
        Assert.That(options.Raft.Bootstrap,
            Is.EqualTo(Enumerable.Range(0, 2).Select(i => $"app-redis-raft-{i}.app-redis-raft.ns.svc.k8s.local:6379")));
        Assert.That(
            (options.Raft.ClusterName, options.Table.Find("raft.slot-config")!.Text, options.Data.MaxMemory,
                options.Security.RequirePass),
            Is.EqualTo(("production", "", 200_000_000, "")));
        Assert.That(options.Table.Get(["backup-to", "backup-every"]).Select(option => option.Value),
            Is.EquivalentTo(new[] { "/backup", "2592000" }));
        Assert.That(text, Does.Contain("replicas: 5\n").And.Contain("secretKeyRef: {name: \"login\"")
            .And.Contain("storageClassName: \"fast\"").And.Contain("terminationGracePeriodSeconds: 20\n")
            .And.Contain("\n      serviceAccountName: \"backups\"\n").And.Not.Match("preStop|rollingUpdate|affinity"));
    }

    [TestCase("--set replicas=3", "app-redis-raft-clients", true)]
    [TestCase("--set passwordSecret=login", "login", false)]
    [TestCase("--set allowAnonymous=true,nodeSecret=nodes", "", false)]
    [TestCase("--is-upgrade", "", false)]
    [Category("Long")]
    public async Task OnlyANewInstallation_GeneratesAPassword(string options, string secret, bool isGenerated)
    {
        string text = await RenderAsync("app", options.Split(' '));

        Assert.That(Regex.Match(text, "REQUIREPASS\n.*\n.*name: \"(.*)\"").Groups[1].Value, Is.EqualTo(secret));
        Assert.That(Regex.IsMatch(text, "resource-policy: keep\ndata:\n  password: .{64}"), Is.EqualTo(isGenerated));
    }

    // The pods have their password from a Secret, a variable or an argument. The result is their next Secret.
    [TestCase("mine", "replicas=3", ExpectedResult = "refused")]
    [TestCase("mine", "replicas=3", true, ExpectedResult = "refused")]
    [TestCase("mine", "passwordSecret=other", ExpectedResult = "other")]
    [TestCase("mine", "allowAnonymous=true", ExpectedResult = "")]
    [TestCase("redis-raft-clients", "replicas=3", ExpectedResult = "redis-raft-clients")]
    [TestCase("REQUIREPASS_FILE", "replicas=3", ExpectedResult = "refused")]
    [TestCase("REQUIREPASS_FILE", "extraEnv[0].name=REQUIREPASS_FILE", ExpectedResult = "")]
    [TestCase("--requirepass", "replicas=3", ExpectedResult = "refused")]
    [TestCase("--requirepass", "extraArgs={--requirepass,x}", ExpectedResult = "")]
    [TestCase("--maxmemory", "replicas=3", ExpectedResult = "")]
    [Category("Long")]
    public async Task<string> AnUpgrade_DropsThePassword_OnlyIfItIsToldTo(
        string source, string values, bool hasGeneratedSecret = false)
    {
        string container = source switch
        {
            ['-', ..] => $$"""{"args": ["{{source}}", "x"]}""",
            ['R', ..] => $$"""{"args": [], "env": [{"name": "{{source}}"}]}""",
            _ => $$"""
                {"args": [], "env": [{"name": "REQUIREPASS", "valueFrom": {"secretKeyRef": {"name": "{{source}}"} } }]}
                """,
        };
        string secret = hasGeneratedSecret ? """, "Secret/redis-raft-clients": {"data": {"password": "eA=="} }""" : "";
        using TemporaryDirectory directory = new();
        await CopyChartAsync(directory["chart"], $$"""
            {"StatefulSet/redis-raft": {"spec": {"template": {"spec": {"containers": [{{container}}]} } } }{{secret}} }
            """);

        (int code, string output) =
            await HelmAsync("template", "redis-raft", directory["chart"], "--is-upgrade", "--set", values);

        Assert.That(output, code == 0 ? Does.Contain("StatefulSet") : Does.Contain("would drop the clients' password"));
        return code != 0 ? "refused" : Regex.Match(output, "REQUIREPASS\n.*\n.*name: \"(.*)\"").Groups[1].Value;
    }

    [TestCase("replicas=3", "no")]
    [TestCase("standalone=null", "no")] // as --reuse-values leaves it
    [TestCase("standalone=no", "no")]
    [TestCase("standalone=true", "member")]
    [Category("Long")]
    public async Task Standalone_IsOffUnlessItIsSet(string value, string expected) => Assert.That(
        await RenderAsync("app", "--set", value), Does.Match($@"--raft\.standalone\n +- ""{expected}""\n"));

    [TestCase(1, 1)]
    [TestCase(3, 2)]
    [Category("Long")]
    public async Task TheFirstPod_FoundsAlone_OnlyWhileItIsAlone(int replicas, int listed)
    {
        string text = await RenderAsync("app", "--set", $"replicas={replicas},bootstrapReplicas=1");
        Assert.That(Regex.Match(text, @"--raft\.bootstrap\n +- (.*)").Value.Split(','), Has.Length.EqualTo(listed));
    }

    [TestCase("redis-raft", "replicas=1", "bootstrapReplicas must be between 1 and replicas")]
    [TestCase("redis-raft", "backup.claim=a,backup.program=b", "only one of")]
    [TestCase("redis-raft", "standalone=true,slots=", "standalone is for a single group")]
    [TestCase("redis-raft", "nodeSecret=nodes", "name the clients' Secret")]
    [TestCase("further", "slots=", "name the clients' Secret")]
    [TestCase("my.app", "replicas=3", "cannot name a StatefulSet")]
    [Category("Long")]
    public async Task ValuesThatFormNoCluster_AreRefused(string release, string value, string message)
    {
        (int code, string output) = await HelmAsync("template", release, Chart, "--set", value);
        Assert.That(code, Is.Not.Zero);
        Assert.That(output, Does.Contain(message));
    }

    /// <summary>Makes a copy of the chart whose "lookup" does not ask Kubernetes.</summary>
    /// <param name="folder">Where the copy goes.</param>
    /// <param name="live">A JSON object with the existing objects, each named "Kind/name".</param>
    internal static async Task CopyChartAsync(string folder, string live)
    {
        Directory.CreateDirectory(Path.Combine(folder, "templates"));
        foreach (string file in Directory.GetFiles(Chart, "*", SearchOption.AllDirectories))
        {
            await File.WriteAllTextAsync(Path.Combine(folder, Path.GetRelativePath(Chart, file)), Regex.Replace(
                await File.ReadAllTextAsync(file), """lookup "\S+" "(\w+)" \S+ (\S+)""",
                """get (.Files.Get "live" | fromJson) (print "$1/" $2) | default dict"""));
        }

        await File.WriteAllTextAsync(Path.Combine(folder, "live"), live);
    }

    /// <summary>Without the blank lines and source comments, in which versions of Helm differ.</summary>
    private static async Task<string> RenderAsync(string release, params string[] options)
    {
        (int code, string output) = await HelmAsync(["template", release, Chart, .. options]);
        Assert.That(code, Is.Zero, output);
        return Regex.Replace(output.ReplaceLineEndings("\n"), "(?m)^(# Source: .*)?\n", "");
    }

    internal static Task<(int Code, string Output)> HelmAsync(params string[] arguments)
    {
        string? helm = InstalledProgram.Find("helm");
        if (helm is null)
            Assert.Ignore("Helm is not installed.");
        ProcessStartInfo start = new(helm!, arguments);
        start.Environment["KUBECONFIG"] = Path.Combine(Chart, "none"); // keeps the user's clusters out of it
        return ExternalProcess.RunAsync(start);
    }
}
