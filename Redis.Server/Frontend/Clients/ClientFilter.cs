using System.Diagnostics.CodeAnalysis;
using System.Text;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Clients;

/// <summary>The filters of CLIENT KILL. A client must match all of them.</summary>
internal sealed class ClientFilter
{
    private long? _id;
    private string? _address;
    private string? _localAddress;
    private string? _type;
    private string? _user;
    private long? _minAge;
    private bool _skipsMe = true;

    public long? Id => _id;

    public bool NamesUser => _user is not null;

    /// <summary>The link to a followed Redis is not among the clients.</summary>
    public bool MatchesNobody => _type is "master" or "primary";

    public static bool IsType(string type) =>
        type is "normal" or "master" or "primary" or "replica" or "slave" or "pubsub";

    public static bool TryParse(CommandArgs args, UserDirectory users, RespWriter reply,
        [NotNullWhen(true)] out ClientFilter? filter)
    {
        filter = new ClientFilter();
        for (int i = 2; i < args.Count; i += 2)
        {
            if (i + 1 >= args.Count)
            {
                reply.Error(Errors.Syntax);
                return false;
            }

            string value = Encoding.Latin1.GetString(args[i + 1]);
            switch (Encoding.Latin1.GetString(args[i]).ToLowerInvariant())
            {
                case "id":
                    if (!Numbers.TryParseInteger(args[i + 1], out long id) || id <= 0)
                    {
                        reply.Error("ERR client-id should be greater than 0"u8);
                        return false;
                    }

                    filter._id = id;
                    break;
                case "maxage":
                    if (!Numbers.TryParseInteger(args[i + 1], out long age))
                    {
                        reply.Error("ERR maxage is not an integer or out of range"u8);
                        return false;
                    }

                    if (age <= 0)
                    {
                        reply.Error("ERR maxage should be greater than 0"u8);
                        return false;
                    }

                    filter._minAge = age; // despite its name, MAXAGE selects the clients that are at least this old
                    break;
                case "addr":
                    filter._address = value;
                    break;
                case "laddr":
                    filter._localAddress = value;
                    break;
                case "user":
                    if (users.Find(args[i + 1]) is null)
                    {
                        reply.Error("ERR No such user '"u8, args[i + 1], "'"u8);
                        return false;
                    }

                    filter._user = value;
                    break;
                case "type":
                    filter._type = value.ToLowerInvariant();
                    if (!IsType(filter._type))
                    {
                        reply.Error("ERR Unknown client type '"u8, args[i + 1], "'"u8);
                        return false;
                    }

                    break;
                case "skipme" when value.ToLowerInvariant() is "yes" or "no":
                    filter._skipsMe = value.Equals("yes", StringComparison.OrdinalIgnoreCase);
                    break;
                default:
                    reply.Error(Errors.Syntax);
                    return false;
            }
        }

        return true;
    }

    /// <summary>The clients that may match. With an id, no other is visited.</summary>
    public IEnumerable<ClientConnection> CandidatesIn(ClientRegistry clients)
    {
        if (_id is not { } id)
            return clients.All;
        return clients.Find(id) is { } named ? [named] : [];
    }

    public bool Matches(ClientConnection client, ClientConnection caller) =>
        !(_skipsMe && client == caller)
        && (_id is null || client.Info.Id == _id)
        && (_address is null || client.Info.Address == _address)
        && (_localAddress is null || client.Info.LocalAddress == _localAddress)
        && (_user is null || client.Info.User.Name == _user)
        && (_minAge is null || client.Info.AgeSeconds >= _minAge)
        && (_type is null || client.IsOfType(_type));
}
