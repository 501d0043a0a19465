using System.Runtime.Versioning;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using NUnit.Framework;
using Raft.Core;
using Raft.Core.Tests.Packages;
using Raft.Storage;

namespace Redis.Server.Tests.Documents.Walks;

/// <summary>Follows "Kubernetes" in docs/library/embedding-deploys.md, with the sample's pods as processes.</summary>
[TestFixture]
[UnsupportedOSPlatform("windows")]
[Category("Long")]
internal sealed class SampleManifestWalkTests
{
    private static readonly string Sample = SourceTree.PathOf("docs", "examples", "ConfigurationService");

    [Test]
    [Category("Nightly")]
    public async Task TheSet_Forms_GetsANewVersion_ReplacesAVolume_AndGrowsToFive()
    {
        if (InstalledProgram.Find("curl") is null || InstalledProgram.Find("openssl") is null)
            Assert.Ignore("curl or openssl is not installed.");
        using Machines machines = await Machines.StartAsync(5, i => $"10.0.0.{i}");
        JsonNode[] objects = await ChartRelease.ParseAsync(
            machines.Root, await File.ReadAllTextAsync(Path.Combine(Sample, "kubernetes.yml")));
        SampleStatefulSet set = new(machines, objects);
        AssertAllSelectThePods(objects, set);
        AssertAPodPausesBeforeItStops(set.Spec["template"]!["spec"]!);
        await CreateSecretAsync(machines, set);
        string first = await BuildAsync(machines.Root, version: 1);
        string second = await BuildAsync(machines.Root, version: 2);
        List<string> keys = [];

        // The first pod is alive but not ready by itself, which is why OrderedReady would start no second one.
        machines.SetHosts([]);
        (set.Image, set.Variables["Raft__ApplicationVersion"]) = (first, "2"); // the code's version wins
        await set.CreateAsync(0);
        Assert.That(await set.PassesAsync(0, "readinessProbe"), Is.False);
        Assert.That(await set.PassesAsync(0, "livenessProbe"));
        await set.ScaleAsync((int)set.Spec["replicas"]!);
        await ExpectAsync(pods: 3, version: 1);

        set.Image = second;
        for (int ordinal = 2; ordinal >= 0; ordinal--)
        {
            await set.DeleteAsync(ordinal);
            await WriteAsync((ordinal + 1) % 3);
            await set.ScaleAsync(3);
            await ExpectAsync(pods: 3, version: ordinal > 0 ? 1 : 2);
        }

        set.Image = first;
        await set.DeleteAsync(2);
        Assert.That(await set.CreateFailingAsync(2), Does.Contain("Application version 2 is active"));
        set.Image = second;
        await set.ScaleAsync(3);
        await ExpectAsync(pods: 3, version: 2);

        // This pod has formed the cluster, and must not form another.
        await set.LoseAsync(0);
        await WriteAsync(1);
        await set.ScaleAsync(3);
        await ExpectAsync(pods: 3, version: 2);

        await set.ScaleAsync(5);
        await ExpectAsync(pods: 5, version: 2);
        await set.DeleteAsync(0);
        await set.DeleteAsync(1);
        await WriteAsync(4);

        async Task WriteAsync(int ordinal)
        {
            keys.Add($"key{keys.Count}");
            await set.ExpectAsync(ordinal, $"/settings/{keys[^1]}", "kept", "-X PUT -d kept");
        }

        // Each pod is a voter, no other member is left, and each has all that was written.
        async Task ExpectAsync(int pods, int version)
        {
            await set.ReadyAsync();
            await WriteAsync(pods - 1);
            for (int ordinal = 0; ordinal < pods; ordinal++)
            {
                await set.ExpectAsync(ordinal, "/status", $@"^version {version}\n(node \d+ \S+ votes\n){{{pods}}}\z");
                await set.ExpectAsync(ordinal, "/settings", string.Concat(keys.Select(key => $"(?=.*\"{key}\")")));
            }
        }
    }

    /// <summary>Makes the certificate with the manual's command.</summary>
    private static async Task CreateSecretAsync(Machines machines, SampleStatefulSet set)
    {
        string page = await File.ReadAllTextAsync(SourceTree.PathOf("docs", "library", "embedding-deploys.md"));
        Match commands = Regex.Match(page, @"(?s)(openssl req .*?)\nkubectl create secret tls (\S+)");
        await machines.TypeAsync(1, $"(cd {set.SecretOf(commands.Groups[2].Value)} && {commands.Groups[1].Value})");
    }

    private static void AssertAllSelectThePods(JsonNode[] objects, SampleStatefulSet set)
    {
        Assert.That(objects.Select(one => $"{one["kind"]}"),
            Is.EquivalentTo(new[] { "Service", "Service", "PodDisruptionBudget", "StatefulSet" }));
        Assert.That(objects.Select(one => one["spec"]!["selector"]!).Select(one => $"{one["matchLabels"] ?? one}"),
            Is.All.EqualTo($"{set.Spec["template"]!["metadata"]!["labels"]}"));
    }

    /// <summary>The pause must leave the host its 30 seconds to stop.</summary>
    private static void AssertAPodPausesBeforeItStops(JsonNode pod)
    {
        int pause = (int)pod["containers"]![0]!["lifecycle"]!["preStop"]!["sleep"]!["seconds"]!;
        Assert.That(pause, Is.InRange(1, (int)pod["terminationGracePeriodSeconds"]! - 30));
    }

    /// <summary>Builds the sample with a version in its code, on the libraries under test.</summary>
    private static async Task<string> BuildAsync(string root, int version)
    {
        string folder = Directory.CreateDirectory(Path.Combine(root, $"image-{version}")).FullName;
        string source = await File.ReadAllTextAsync(Path.Combine(Sample, "ConfigurationService.cs"));
        await File.WriteAllTextAsync(Path.Combine(folder, "Program.cs"),
            source.Replace("const int Version = 1;", $"const int Version = {version};", StringComparison.Ordinal));
        await File.WriteAllTextAsync(Path.Combine(folder, "settings.csproj"), $"""
            <Project Sdk="Microsoft.NET.Sdk">
              <PropertyGroup>
                <OutputType>Exe</OutputType>
                <TargetFramework>net11.0</TargetFramework>
                <ImplicitUsings>enable</ImplicitUsings>
                <Nullable>enable</Nullable>
                <UseAppHost>false</UseAppHost>
                <NuGetAudit>false</NuGetAudit>
              </PropertyGroup>
              <ItemGroup>
                <FrameworkReference Include="Microsoft.AspNetCore.App" />
                <Reference Include="{typeof(RaftServer).Assembly.Location};{typeof(RaftNode).Assembly.Location}" />
              </ItemGroup>
            </Project>
            """);
        await DotNetCli.RunInSourcesAsync(folder, "dotnet", "build", "--output", "built", "--disable-build-servers");
        return Path.Combine(folder, "built", "settings.dll");
    }
}
