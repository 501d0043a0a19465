using System.Collections.Frozen;

namespace Redis.Server.Engine.Acl;

/// <summary>
/// Commands and categories of Redis 8.8, its bundled modules and Valkey 9.1 that this server does not implement. ACL
/// rules may name them, so that existing ACL files load. Such a rule has no effect here, but is preserved for a
/// migration back to Redis.
/// </summary>
internal static class UnimplementedCommands
{
    /// <summary>The only unimplemented category of core Redis. ACL CAT lists it.</summary>
    public const string ArrayCategory = "array";

    private static readonly string[] ModulePrefixes =
        ["bf.", "cf.", "cms.", "ft.", "json.", "tdigest.", "topk.", "ts."];

    private static readonly FrozenSet<string> Names = """
        @array @bloom @cms @cuckoo @json @search @tdigest @timeseries @topk
        arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext arop
        arring arscan arseek arset
        vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim
        cluster|addslots cluster|addslotsrange cluster|bumpepoch cluster|cancelslotmigrations
        cluster|count-failure-reports cluster|delslots cluster|delslotsrange cluster|failover cluster|flushslot
        cluster|flushslots cluster|forget cluster|getslotmigrations cluster|links cluster|meet cluster|migrateslots
        cluster|migration cluster|replicate cluster|reset cluster|saveconfig cluster|set-config-epoch cluster|setslot
        cluster|syncslots clusterscan trimslots
        client|import-source commandlog script|show
        """.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries).ToFrozenSet(StringComparer.OrdinalIgnoreCase);

    /// <summary>
    /// Whether a rule such as +arset, -@array or -commandlog|get names an unimplemented command or category.
    /// </summary>
    public static bool AreNamedBy(string rule)
    {
        if (rule is not ['+' or '-', .. var name] || name.AsSpan().ContainsAny(SelectorRules.Spaces))
            return false;

        string command = name.Split('|')[0];
        return Names.Contains(name) || IsListedCommand(command) || IsModuleCommand(command);
    }

    private static bool IsListedCommand(string name) => Names.Contains(name) && name[0] != '@';

    private static bool IsModuleCommand(string command) =>
        ModulePrefixes.Any(prefix => command.StartsWith(prefix, StringComparison.OrdinalIgnoreCase));
}
