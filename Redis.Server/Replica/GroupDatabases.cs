using System.Globalization;

namespace Redis.Server.Replica;

/// <summary>The option databases, which cannot be set at run time, but has one value in the group.</summary>
internal static class GroupDatabases
{
    public const string Name = "databases";

    /// <summary>Release 0.5.0 does not announce it, so an upgrade or a rollback would look like an edit.</summary>
    public static bool IsAnnouncedIn(int version) => version >= GroupVersion.StableOptions;

    /// <summary>The number that the last edit has set; 0 if there was none.</summary>
    public static int Edited(GroupOptionState state, OptionTable table) =>
        state.Overrides.GetValueOrDefault(Name) is not { } edited ? 0 : int.Parse(
            edited == GroupOptionState.OwnDefault ? table.Find(Name)!.DefaultText : edited,
            CultureInfo.InvariantCulture);

    /// <summary>The number that the leader of several members proposes, unless it is the founder.</summary>
    /// <remarks>
    /// During an upgrade, an edit cannot be told from a stale file. Only a lower number could hide keys.
    /// </remarks>
    public static int Choose(int own, int present, int version) =>
        IsAnnouncedIn(version) ? present : Math.Max(own, present);
}
