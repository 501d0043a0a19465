using Redis.Server.Tools;

namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>Warns of the modules, types and commands in which the old master and the cluster differ.</summary>
/// <param name="site">The servers.</param>
/// <param name="source">INFO all of the old master.</param>
internal sealed class FeatureChecks(MigrationSite site, RaftInfo source)
{
    private static readonly string[] KnownTypes = ["none", "string", "list", "hash", "set", "zset", "stream"];

    public void Run()
    {
        site.Try("the modules could not be checked", CheckModules);
        site.Try("the types could not be checked", CheckTypes);
        Warn($"{site.Source} has run commands that the cluster lacks",
            SourceChecks.LackingCommands(source, site.Commands));
        site.Try("disabled and renamed commands could not be checked", CheckNames);
    }

    /// <summary>The commands that a server does not know by these names.</summary>
    private static string[] FindUnknown(RemoteServer.Caller call, string[] names)
    {
        IReadOnlyList<RespReply> rows = call(["COMMAND", "INFO", .. names]).Items;
        return [.. names.Where((_, i) => rows[i].Items.Count == 0)];
    }

    private void CheckModules()
    {
        // Valkey lists its engine for scripts as a module, and every Redis 8 has the one for vector sets.
        bool hasVectors = SourceChecks.UsedCommands(source).Contains("vadd", StringComparer.OrdinalIgnoreCase);
        string[] unused = hasVectors ? ["lua"] : ["lua", "vectorset"];
        IEnumerable<string> modules =
            site.Source.Require("MODULE", "LIST").Items.Select(module => module.Items[1].Text).Except(unused);
        if (string.Join(", ", modules) is { Length: > 0 } names)
            site.Warn($"the cluster lacks the modules {names}. The copy stops at a key of their types");
    }

    private void CheckTypes()
    {
        bool makesBitmaps = site.Source.Option("bitmap-default-roaring") == "yes";
        const string consequence = "the copy will stop, because the cluster lacks";
        Warn(consequence, SourceChecks.LackingFeatures(source, makesBitmaps));
        Warn($"{consequence} the types", KeySample.TypesIn(site.Source).Except(KnownTypes));
    }

    private void CheckNames()
    {
        // These two categories have every command under its original name, whatever rename-command says.
        string[] common =
        [
            .. site.Source.Require("ACL", "CAT", "fast").Items.Concat(site.Source.Require("ACL", "CAT", "slow").Items)
                .Select(name => name.Text).Where(name => Find(name) is not null),
        ];
        string[] hiddenThere = FindUnknown(site.Source.Require, common);
        string[] hiddenHere = FindUnknown(site.Cluster.Require, common);
        Warn($"the cluster offers commands that {site.Source} has disabled or renamed, and as a replica would skip. "
            + "Give all nodes the same rename-command for", hiddenThere.Except(hiddenHere));
        Warn($"{site.Source} has run commands that the cluster has disabled or renamed",
            hiddenHere.Except(hiddenThere).Intersect(SourceChecks.UsedCommands(source)));

        // A renamed command is listed under its original name, but reaches the replicas under the new one.
        IEnumerable<string> listed = site.Source.Require("COMMAND").Items.Select(row => row.Items[0].Text);
        Warn("the copy stops at a write that has been renamed",
            hiddenThere.Intersect(listed).Where(name => Find(name)!.IsWrite));
    }

    private Command? Find(string name) => site.Commands.Find(ByteText.Encode(name));

    private void Warn(string text, IEnumerable<string> names)
    {
        if (string.Join(", ", names.Order(StringComparer.Ordinal)) is { Length: > 0 } list)
            site.Warn($"{text}: {list}");
    }
}
