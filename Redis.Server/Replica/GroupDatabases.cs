using System.Globalization;

namespace Redis.Server.Replica;

/// <summary>The option databases, which cannot be set at run time, but has one value in the group.</summary>
/// <remarks>
/// Each member announces its configuration through the log. An edit is a value that differs from the member's previous
/// announcement, and it changes the group's value.
/// </remarks>
internal static class GroupDatabases
{
    public const string Name = "databases";

    /// <summary>Release 0.5.0 does not announce it, so an upgrade or a rollback would look like an edit.</summary>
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
