using System.Globalization;
using Microsoft.Extensions.Logging;

namespace Redis.Server.Replica;

/// <summary>
/// Copies the values of the options that a group shares into this node's option table, and warns where the node's
/// configuration file differs. Apply thread only.
/// </summary>
/// <remarks>
/// Each node announces its configuration in a log entry. A value that differs, after a restart, from its previous
/// announcement is an "edit". An edit or a CONFIG SET overrides the group's initial configuration.
/// </remarks>
internal sealed class GroupOptionAdopter(OptionTable table, GroupOptionState state, CommandContext context,
    NodeIdentity self, NodeStatus status, ILogger logger)
{
    public void Adopt(IEnumerable<Option> options, OwnOptions own)
    {
        List<string> differences = [];
        bool canSetAll = true;
        foreach (Option option in options)
        {
            // The number of databases cannot be set at run time, so it matters only for the warning.
            bool isDatabases = option.Name == GroupDatabases.Name;
            string before = option.FullText;
            string value = isDatabases ? DatabasesOfGroup() : EffectiveValueOf(option.Name, own) ?? option.DefaultText;
            string configured = own.InFile.GetValueOrDefault(option.Name, option.DefaultText);
            if (configured != value)
            {
                differences.Add($"{option.Name} '{configured}' (the group has '{value}')");
                canSetAll &= !isDatabases;
            }

            if (value != before && !isDatabases)
                SetInTable(option.Name, before, value);
        }

        string advice = canSetAll ? "CONFIG SET changes the group's value, and CONFIG REWRITE this node's file"
            : "Give all nodes the same values in their files, and restart those that you have edited";
        status.OptionsWarning =
            differences.Count == 0 ? "" : $"its configuration has {string.Join(", ", differences)}. {advice}";
    }

    private void SetInTable(string name, string before, string value)
    {
        if (table.Set([(name, value)]) is { } refusal)
        {
            logger.LogWarning("This node cannot use the group's value of {Name}: {Reason}", name, refusal);
            return;
        }

        logger.LogInformation("{Name} changes from '{Before}' to the group's value '{Value}'", name, before, value);
    }

    private string DatabasesOfGroup()
    {
        int edited = GroupDatabases.Edited(state, table);
        int databases = edited > 0 ? edited : context.Options.Databases;
        return databases.ToString(CultureInfo.InvariantCulture);
    }

    /// <summary>The value that this node must use; null for the default.</summary>
    private string? EffectiveValueOf(string name, OwnOptions own)
    {
        if (own.Uncommitted.TryGetValue(name, out string? fromConfigSet))
            return fromConfigSet;

        // An edit applies even before it is committed, because the node may need that value to load its data.
        string? atStartup = own.AtStartup.GetValueOrDefault(name);
        bool isUncommittedEdit = own.Start != StartAnnouncement.Committed
            && state.ConfigurationOf(self.NodeId) is { } announced && announced.GetValueOrDefault(name) != atStartup;
        if (isUncommittedEdit)
            return atStartup;

        string? value = state.Overrides.GetValueOrDefault(name)
            ?? (state.ConfigurationOf(GroupOptionState.InitialId) ?? own.AtStartup).GetValueOrDefault(name);

        // OwnDefault is the override of an edit that has removed the option from a file.
        return value == GroupOptionState.OwnDefault ? null : value;
    }
}
