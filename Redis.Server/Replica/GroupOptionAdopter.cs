using System.Globalization;
using Microsoft.Extensions.Logging;

namespace Redis.Server.Replica;

/// <summary>
/// Copies the values of the options that a group shares into this node's option table, and warns where the node's
/// configuration file differs. Apply thread only.
/// </summary>
/// <remarks>
/// Edits are found in own.AtStartup, the values that the node started with. The warning is about own.InFile, the
/// values in its file now, which CONFIG REWRITE may have changed since.
/// </remarks>
internal sealed class GroupOptionAdopter(ServerOptions server, GroupOptionState state, CommandContext context,
    NodeIdentity self, NodeStatus status, ILogger logger)
{
    public void Adopt(IEnumerable<Option> options, OwnOptions own)
    {
        List<string> differences = [];
        bool needsRestart = false;
        foreach (Option option in options)
        {
            string inFile = own.InFile.GetValueOrDefault(option.Name, option.DefaultText);
            string ofGroup;
            if (option.Name == GroupDatabases.Name)
            {
                // The number of databases cannot be set at run time, so it matters only for the warning.
                ofGroup = DatabasesOfGroup();
                needsRestart |= inFile != ofGroup;
            }
            else
            {
                ofGroup = EffectiveValueOf(option.Name, own) ?? option.DefaultText;
                SetIfChanged(option.Name, before: option.FullText, ofGroup);
            }

            if (inFile != ofGroup)
                differences.Add($"{option.Name} '{inFile}' (the group has '{ofGroup}')");
        }

        string advice = AdviceFor(needsRestart);
        status.OptionsWarning =
            differences.Count == 0 ? "" : $"its configuration has {string.Join(", ", differences)}. {advice}";
    }

    private string AdviceFor(bool needsRestart)
    {
        if (needsRestart)
            return "Give all nodes the same values in their files or arguments, and restart those that you have edited";

        return server.ConfigFile is null
            ? "The group's value applies. Put it into this node's arguments for its next start"
            : "The group's value applies. CONFIG REWRITE saves it in this node's file, which its arguments override";
    }

    private void SetIfChanged(string name, string before, string value)
    {
        if (value == before)
            return;

        if (server.Table.Set([(name, value)]) is { } refusal)
        {
            logger.LogWarning("This node cannot use the group's value of {Name}: {Reason}", name, refusal);
            return;
        }

        logger.LogInformation("{Name} changes from '{Before}' to the group's value '{Value}'", name, before, value);
    }

    private string DatabasesOfGroup()
    {
        int edited = GroupDatabases.Edited(state, server.Table);
        int databases = edited > 0 ? edited : context.Options.Databases;
        return databases.ToString(CultureInfo.InvariantCulture);
    }

    /// <summary>The value that this node must use; null for the default.</summary>
    /// <remarks>
    /// The first of these that exists decides:
    /// <code>
    /// 1. this node's uncommitted CONFIG SET
    /// 2. this node's uncommitted edit
    /// 3. the group's override, which is a committed CONFIG SET or edit
    /// 4. the group's initial configuration
    /// 5. the configuration that this node started with
    /// </code>
    /// </remarks>
    private string? EffectiveValueOf(string name, OwnOptions own)
    {
        if (own.Uncommitted.TryGetValue(name, out string? fromConfigSet))
            return fromConfigSet;

        // An edit applies even before it is committed, because the node may need that value to load its data.
        if (HasUncommittedEdit(name, own))
            return own.AtStartup.GetValueOrDefault(name);

        string? value = state.Overrides.GetValueOrDefault(name) ?? InitialValueOf(name, own);
        bool wasRemovedByEdit = value == GroupOptionState.OwnDefault;
        return wasRemovedByEdit ? null : value;
    }

    private bool HasUncommittedEdit(string name, OwnOptions own)
    {
        if (own.Start == StartAnnouncement.Committed)
            return false;

        return state.ConfigurationOf(self.NodeId) is { } previouslyAnnounced
            && previouslyAnnounced.GetValueOrDefault(name) != own.AtStartup.GetValueOrDefault(name);
    }

    private string? InitialValueOf(string name, OwnOptions own) =>
        (state.ConfigurationOf(GroupOptionState.InitialId) ?? own.AtStartup).GetValueOrDefault(name);
}
