using System.Security.Cryptography;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;
using Local = Redis.Server.Frontend.Requests.LocalCommand<Redis.Server.Frontend.Commands.AclCommands>;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// ACL and its subcommands. The handlers of SETUSER and DELUSER here change only this node's users. They run only if
/// the node has an aclfile or is not in a cluster yet. Otherwise those two commands are replicated through the log
/// (<see cref="UserEntries"/>).
/// </summary>
internal sealed class AclCommands(CommandTable commands, UserDirectory users)
{
    private const CommandFlags Flags = CommandFlags.NoScript | CommandFlags.Loading | CommandFlags.Stale;
    private const CommandFlags NonAdmin = Flags | CommandFlags.NoBarrier;
    private const CommandFlags Admin = Flags | CommandFlags.Admin;
    private const int MaxPasswordBits = 4096;

    public static LocalCommand SetUser { get; } =
        new Local("setuser", -3, Admin, AclCategories.None, self => self.Set)
        {
            Role = LocalRole.SetUser,
            Traits = CommandTraits.SetsUser,
        };

    public static LocalCommand DelUser { get; } =
        new Local("deluser", -3, Admin, AclCategories.None, self => self.Delete) { Role = LocalRole.DeleteUser };

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("acl", -2, CommandFlags.None, AclCategories.None,
        [
            SetUser,
            DelUser,
            new Local("getuser", 3, Admin, AclCategories.None, self => self.Get)
            { AllowsPipelining = true, WaitsAtFollowers = true, NeedsReplayedLogIf = self => self.HasUsersInLog },
            new Local("list", 2, Admin, AclCategories.None, self => self.List)
            { AllowsPipelining = true, WaitsAtFollowers = true, NeedsReplayedLogIf = self => self.HasUsersInLog },
            new Local("users", 2, Admin, AclCategories.None, self => self.Users)
            { AllowsPipelining = true, WaitsAtFollowers = true, NeedsReplayedLogIf = self => self.HasUsersInLog },
            new Local("whoami", 2, NonAdmin, AclCategories.None,
                _ => (client, _, reply) =>
                    reply.BulkString(AclText.Bytes(client.Info.User.Name))) { AllowsPipelining = true },
            new Local("cat", -2, NonAdmin, AclCategories.None, self => self.Categories) { AllowsPipelining = true },
            new Local("genpass", -2, NonAdmin, AclCategories.None, _ => GeneratePassword) { AllowsPipelining = true },
            new Local("dryrun", -4, Admin, AclCategories.None, self => self.DryRun)
            { AllowsPipelining = true, WaitsAtFollowers = true, NeedsReplayedLogIf = self => self.HasUsersInLog },
            new LocalCommand<AclLogCommand>("log", -2, Admin, AclCategories.None, self => self.Run),
            new LocalCommand<AclFileCommands>("load", 2, Admin, AclCategories.None, self => self.Load),
            new LocalCommand<AclFileCommands>("save", 2, Admin, AclCategories.None, self => self.Save),
            HelpSubcommand.Create("ACL"),
        ]),
    ];

    private bool HasUsersInLog(CommandArgs args) => !users.UsesFile;

    private void Set(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        string name = AclText.Decode(args[2]);
        AclRules rules = users.Rules;
        if (!AclRules.IsValidName(args[2]))
        {
            reply.Error(AclRules.InvalidName);
            return;
        }

        AclRights before = users.Find(name)?.Rights ?? rules.NewUser();
        if (rules.Apply(before, AclText.Decode(args, 3), out AclRights rights) is { } error)
        {
            reply.Error($"ERR {error}");
        }
        else
        {
            users.SetLocal(name, rights, isFromSetUser: true);
            reply.Ok();
        }
    }

    private void Delete(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        int deleted = 0;
        for (int i = 2; i < args.Count; i++)
        {
            if (AclText.Decode(args[i]) == UserDirectory.DefaultName)
            {
                reply.Error(AclRules.CannotRemoveDefault);
                return;
            }
        }

        for (int i = 2; i < args.Count; i++)
            deleted += users.DeleteLocal(AclText.Decode(args[i])) ? 1 : 0;

        reply.Integer(deleted);
    }

    private void Get(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (users.Find(args[2]) is not { Rights: { } rights })
        {
            reply.Null();
            return;
        }

        reply.MapHeader(6);
        reply.BulkString("flags"u8);
        string[] flags = [.. AclText.Flags(rights)];
        reply.SetHeader(flags.Length);
        foreach (string flag in flags)
            reply.BulkString(flag);

        reply.BulkString("passwords"u8);
        reply.ArrayHeader(rights.Passwords.Count);
        foreach (string hash in rights.Passwords)
            reply.BulkString(hash);

        // The first selector holds the user's root permissions, which are fields of the outer map.
        WriteSelector(rights.Selectors[0], reply);
        reply.BulkString("selectors"u8);
        reply.ArrayHeader(rights.Selectors.Count - 1);
        foreach (AclSelector selector in rights.Selectors.Skip(1))
        {
            reply.MapHeader(3);
            WriteSelector(selector, reply);
        }
    }

    private static void WriteSelector(AclSelector selector, RespWriter reply)
    {
        reply.BulkString("commands"u8);
        reply.BulkString(AclText.Bytes(string.Join(' ', selector.Commands.Rules)));
        reply.BulkString("keys"u8);
        reply.BulkString(AclText.Bytes(AclText.Keys(selector)));
        reply.BulkString("channels"u8);
        reply.BulkString(AclText.Bytes(AclText.Channels(selector)));
    }

    private void List(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        IReadOnlyList<AclUser> all = users.All;
        reply.ArrayHeader(all.Count);
        foreach (AclUser user in all)
        {
            reply.BulkString(AclText.Bytes($"user {user.Name} {string.Join(' ', AclText.List(user.Rights))}"));
        }
    }

    private void Users(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        IReadOnlyList<AclUser> all = users.All;
        reply.ArrayHeader(all.Count);
        foreach (AclUser user in all)
            reply.BulkString(AclText.Bytes(user.Name));
    }

    private void Categories(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (args.Count > 3)
        {
            WriteArityError(args, reply);
            return;
        }

        if (args.Count == 2)
        {
            // Redis also lists the category "array", after "string". This server implements none of its commands.
            reply.ArrayHeader(CommandInfo.Categories.Count + 1);
            foreach ((AclCategories listed, string name) in CommandInfo.Categories)
            {
                reply.BulkString(name);
                if (listed == AclCategories.String)
                    reply.BulkString(UnimplementedCommands.ArrayCategory);
            }

            return;
        }

        string wanted = AclText.Decode(args[2]);
        AclCategories category = CommandInfo.Categories.FirstOrDefault(
            one => one.Name.Equals(wanted, StringComparison.OrdinalIgnoreCase)).Category;
        // A category that has only unimplemented commands is no error, and gets an empty list.
        if (category == AclCategories.None && !UnimplementedCommands.AreNamedBy($"+@{wanted}"))
        {
            reply.Error("ERR Unknown category '"u8, args[2], "'"u8);
            return;
        }

        string[] names =
        [
            .. users.Table.Commands.SelectMany(command => command.Subcommands.Prepend(command))
                .Where(command => (command.Categories & category) != 0).Select(command => command.FullName),
        ];
        reply.ArrayHeader(names.Length);
        foreach (string name in names)
            reply.BulkString(name);
    }

    private static void GeneratePassword(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        long bits = 256;
        if (args.Count > 3)
        {
            WriteArityError(args, reply);
        }
        else if (args.Count == 3 && !Numbers.TryParseInteger(args[2], out bits))
        {
            reply.Error(Errors.NotInteger);
        }
        else if (bits is <= 0 or > MaxPasswordBits)
        {
            reply.Error("ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096"u8);
        }
        else
        {
            reply.BulkString(RandomNumberGenerator.GetHexString((int)(bits + 3) / 4, lowercase: true));
        }
    }

    private void DryRun(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (users.Find(args[2]) is not { } user)
        {
            reply.Error("ERR User '"u8, args[2], "' not found"u8);
            return;
        }

        CommandArgs called = args.From(3);
        Command? command = commands.Find(called[0]);
        if (command is { Subcommands.Count: > 0 } && called.Count > 1)
            command = commands.FindSubcommand(command, called[1]);

        if (command is null)
            reply.Error("ERR Command '"u8, args[3], "' not found"u8);
        else if (!command.Accepts(called.Count))
            reply.Error($"ERR wrong number of arguments for '{command.FullName}' command");
        else if (user.Rights.Check(command, called) is { IsDenied: true } denial)
            reply.BulkString(AclText.Bytes(denial.DryRun(user.Name, command, called)));
        else
            reply.Ok();
    }

    /// <summary>Writes the arity error of the subcommands that take an optional argument.</summary>
    public static void WriteArityError(CommandArgs args, RespWriter reply) =>
        reply.Error("ERR unknown subcommand or wrong number of arguments for '"u8, args[1], "'. Try ACL HELP."u8);
}
