using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Commands;

/// <summary>ACL LOAD and ACL SAVE.</summary>
internal sealed class AclFileCommands(ServerOptions options, UserDirectory users, ILogger logger)
{
    private const string NoFile =
        "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER command and then " +
        "issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order to store users in the Redis configuration.";

    public void Load(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        List<string> notUtf8 = [];
        if (!users.UsesFile)
        {
            reply.Error(NoFile);
        }
        else if (ConfiguredUsers.LoadFile(users, options, notUtf8) is { } errors)
        {
            reply.Error(ByteText.Encode($"ERR {errors}"));
        }
        else
        {
            TextFile.WarnOfInvalidUtf8(notUtf8, logger);
            reply.Ok();
        }
    }

    public void Save(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!users.UsesFile)
        {
            reply.Error(NoFile);
            return;
        }

        try
        {
            AclFile.Save(FilePath, users);
            users.MarkSaved(users.All);
            reply.Ok();
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            logger.LogWarning("ACL SAVE: {Reason}", exception.Message);
            reply.Error("ERR There was an error trying to save the ACLs. Please check the server logs for more information"u8);
        }
    }

    private string FilePath => options.ResolvePath(options.Security.AclFile);
}
