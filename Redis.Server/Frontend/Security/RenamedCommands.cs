using System.Text;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Security;

/// <summary>Implements rename-command, which renames or disables commands for clients.</summary>
internal static class RenamedCommands
{
    /// <summary>Builds the command table that clients see. An empty new name disables a command.</summary>
    /// <exception cref="ConfigurationException">A command is unknown, or a new name is already in use.</exception>
    public static CommandTable BuildTable(CommandTable table, IReadOnlyList<Directive> renames)
    {
        if (renames.Count == 0)
            return table;

        Dictionary<string, Command> byName = new(StringComparer.OrdinalIgnoreCase);
        foreach (Command command in table.Commands)
            byName.Add(command.Name, command);

        foreach (Directive rename in renames)
        {
            string name = rename.Arguments[0];
            string newName = rename.Arguments[1];
            if (!byName.Remove(name, out Command? command))
                throw rename.ToException("No such command in rename-command");
            if (newName.Length > 0 && !byName.TryAdd(newName, command))
                throw rename.ToException("Target command name already exists");
        }

        return new CommandTable([.. byName.Select(pair => (pair.Key, pair.Value))]);
    }

    /// <summary>How the table that clients see differs from the original one.</summary>
    public static CommandNames Compare(CommandTable original, CommandTable renamed, bool keepsOriginals)
    {
        Dictionary<ulong, string> byNewName = [];
        foreach ((string name, Command command) in renamed.Rows)
        {
            if (!name.Equals(command.Name, StringComparison.OrdinalIgnoreCase))
                byNewName[CommandNames.Hash(Encoding.Latin1.GetBytes(name))] = command.Name;
        }

        string[] disabled = [.. original.Commands.Except(renamed.Commands).Select(command => command.Name)];
        return new CommandNames(disabled, byNewName, keepsOriginals);
    }
}
