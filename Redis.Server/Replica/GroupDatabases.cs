using System.Globalization;

namespace Redis.Server.Replica;

/// <summary>
/// Decides how many databases a group has if its members' configuration files disagree on the option "databases".
/// CONFIG SET cannot change that option, so an operator edits a file and restarts the node. The edited value becomes
/// the group's, and restarting with a stale file changes nothing.
/// </summary>
internal static class GroupDatabases
{
    public const string Name = "databases";

    /// <summary>
    /// Whether announcements include the option at this group version. They omit it while a member may run release
    /// 0.5.0, which never announces it: upgrading or rolling back that member would look like an edit.
    /// </summary>
    public static bool IsAnnouncedIn(int version) => version >= GroupVersion.StableOptions;

    /// <summary>The number that the last edit has set; 0 if there was none.</summary>
    public static int Edited(GroupOptionState state, OptionTable table)
    {
        if (state.Overrides.GetValueOrDefault(Name) is not { } edited)
            return 0;

        string number = edited == GroupOptionState.OwnDefault ? table.Find(Name)!.DefaultText : edited;
        return int.Parse(number, CultureInfo.InvariantCulture);
    }

    /// <summary>Chooses between the leader's number and the group's, if Edited finds no edit.</summary>
    /// <remarks>
    /// If the group version announces the option, a difference without an edit means a stale file, so the group's
    /// number stays. In earlier versions, an edit cannot be told from a stale file. The higher number then wins,
    /// because a lower one could hide keys.
    /// </remarks>
    /// <param name="own">The number in the leader's configuration.</param>
    /// <param name="present">The number that the group uses now.</param>
    /// <param name="version">The group version.</param>
    public static int Choose(int own, int present, int version) =>
        IsAnnouncedIn(version) ? present : Math.Max(own, present);
}
