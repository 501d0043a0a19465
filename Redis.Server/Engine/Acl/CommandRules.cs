using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Acl;

/// <summary>
/// Computes canonical ACL rules for a command set, so that nodes can compare permissions however they were written. The
/// rules are +@all or -@all, then the best-fitting categories, then individual commands.
/// </summary>
internal static class CommandRules
{
    public static IReadOnlyList<string> Canonicalize(CommandSet commands, CommandTable table)
    {
        // A set that began with +@all also allows future commands, and is described by subtracting. Any other set is
        // described by adding to -@all.
        bool adds = !commands.IncludesFuture;
        List<string> rules = [adds ? "-@all" : "+@all"];
        // The commands that the rules so far allow.
        CommandSet described = new();
        if (!adds)
            described.AllowAll();

        // Tracks which commands still need a category rule. It starts as a copy of the given set. Once a category is
        // chosen, that category's commands are marked as done.
        CommandSet remaining = commands.Copy();
        HashSet<AclCategories> used = [];
        while (BestCategory(remaining, table, adds, used) is { } best)
        {
            used.Add(best);
            described.Change(table.Commands, best, adds);
            remaining.Change(table.Commands, best, !adds); // they are no longer "wanted" in BestCategory
            rules.Add($"{(adds ? '+' : '-')}@{NameOf(best)}");
        }

        AddCommandRules(commands, described, CommandsOf(table), rules);
        return rules;
    }

    private static IEnumerable<Command> CommandsOf(CommandTable table) =>
        table.Commands.Where(static command => !command.Has(CommandTraits.NeedsNoPermission));

    // Nodes of earlier releases compare the rules too, and these subcommands are never relayed.
    private static IEnumerable<Command> SubcommandsOf(Command command) =>
        command.Subcommands.Where(static subcommand => subcommand.Since != GroupVersion.ValkeyNames);

    private static string NameOf(AclCategories category) =>
        CommandInfo.Categories.First(one => one.Category == category).Name;

    /// <summary>
    /// Picks the next category to add or subtract, or null if none helps. A command is "wanted" if the rule would give
    /// it the right permission, and "unwanted" otherwise. A category must have more wanted than unwanted commands. The
    /// category with the fewest unwanted commands wins. In a tie, the category with more wanted commands wins.
    /// </summary>
    private static AclCategories? BestCategory(CommandSet remaining, CommandTable table, bool adds,
        HashSet<AclCategories> used)
    {
        AclCategories? best = null;
        int bestUnwanted = int.MaxValue;
        int bestWanted = 0;
        foreach ((AclCategories category, _) in CommandInfo.Categories)
        {
            if (used.Contains(category))
                continue;

            (int on, int off) = Count(remaining, CommandsOf(table), category);
            int wanted = adds ? on : off;
            int unwanted = adds ? off : on;
            if (wanted > unwanted
                && (unwanted < bestUnwanted || (unwanted == bestUnwanted && wanted > bestWanted)))
            {
                best = category;
                bestUnwanted = unwanted;
                bestWanted = wanted;
            }
        }

        return best;
    }

    /// <summary>Counts a category's allowed (On) and denied (Off) commands, including subcommands.</summary>
    private static (int On, int Off) Count(CommandSet commands, IEnumerable<Command> candidates, AclCategories category)
    {
        int on = 0;
        int off = 0;
        foreach (Command command in candidates)
        {
            if ((command.Categories & category) != 0)
            {
                if (commands.Has(command))
                    on++;
                else
                    off++;
            }

            (int subOn, int subOff) = Count(commands, SubcommandsOf(command), category);
            on += subOn;
            off += subOff;
        }

        return (on, off);
    }

    /// <summary>
    /// Adds a rule for each command that the category rules got wrong, and for each first argument that is allowed
    /// although its command is denied (such as +select|0).
    /// </summary>
    private static void AddCommandRules(CommandSet commands, CommandSet described, IEnumerable<Command> candidates,
        List<string> rules)
    {
        foreach (Command command in candidates)
        {
            bool isAllowed = commands.Has(command);
            if (isAllowed != described.Has(command))
            {
                rules.Add($"{(isAllowed ? '+' : '-')}{command.FullName}");
                described.Change(command, isAllowed);
            }

            AddCommandRules(commands, described, SubcommandsOf(command), rules);
            if (!isAllowed)
                rules.AddRange(commands.FirstArguments(command).Select(argument => $"+{command.FullName}|{argument}"));
        }
    }
}
